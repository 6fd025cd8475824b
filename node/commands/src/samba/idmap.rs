//! Samba's `idmap config` as the id map of the catalog, with the same numbers.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};

use identity::Sid;
use identity::domain::idmap::{FixedId, Scheme, Slot};
use toml::{Table, Value};

use super::config::{Config, Section, run};

const PREFIX: &str = "idmap config ";
/// The domain of the backend that takes the SIDs of all others.
const ANY: &str = "*";

/// The parts of an id map, and the parameters that they carry over.
#[derive(Debug, Default)]
pub(super) struct Carried {
    schemes: Vec<Scheme>,
    slots: Vec<Slot>,
    table: Vec<FixedId>,
    pub(super) parameters: BTreeSet<String>,
}

/// The parts of the id map that Samba keeps in its databases, and not in its configuration.
pub(super) struct Sources<'a> {
    /// The output of `net idmap dump`.
    pub(super) dump: Result<String, String>,
    /// The SID of the domain with a name.
    pub(super) sid: &'a dyn Fn(&str) -> Option<Sid>,
}

impl Carried {
    pub(super) fn read(file: &Path, config: &Config, notes: &mut Vec<String>) -> Carried {
        let last_word =
            |text: &str, start: &str| text.lines().find(|line| line.starts_with(start))?.split_whitespace().last()?.parse().ok();
        let sid = |domain: &str| {
            if config.of(&Section::new()).is("workgroup", &[domain]) {
                return last_word(&run("net", file, &["getdomainsid"]).ok()?, "SID for domain");
            }
            let told = Command::new("wbinfo").arg(format!("--domain-info={domain}")).stdin(Stdio::null()).output().ok()?;
            last_word(&String::from_utf8_lossy(&told.stdout), "SID")
        };
        Carried::of(config, &Sources { dump: run("net", file, &["idmap", "dump"]), sid: &sid }, notes)
    }

    /// If the numbers of the server's own domain cannot be carried over, none are: the nodes then ask their hosts, as smbd did.
    pub(super) fn of(config: &Config, sources: &Sources<'_>, notes: &mut Vec<String>) -> Carried {
        let own = config.of(&Section::new()).text("workgroup").to_lowercase();
        let domains: BTreeSet<&str> =
            config.global.keys().filter_map(|name| name.strip_prefix(PREFIX)?.strip_suffix(":backend")).collect();
        let (mut carried, own) = (Carried::default(), if domains.contains(&*own) { &*own } else { ANY });
        // The default backend comes last, because it leaves out the domains of the others.
        for domain in domains.iter().copied().filter(|domain| *domain != ANY).chain([ANY]) {
            match carried.add(config, (domain, domain == own), sources, notes) {
                Ok(()) => {}
                Err(why) if domain == own => {
                    notes.push(format!("the id map: {why}. Keep winbind or sssd for the numbers on every node, under an account of its own, or run tenure idmap set"));
                    return Carried::default();
                }
                Err(why) => {
                    notes.push(format!("the ids of the domain {domain}: {why}. Its users get no uid, and its groups no gid"));
                }
            }
        }
        carried
    }

    fn add(
        &mut self,
        config: &Config,
        (domain, is_own): (&str, bool),
        sources: &Sources<'_>,
        notes: &mut Vec<String>,
    ) -> Result<(), String> {
        let value = |option: &str| config.global.get(&format!("{PREFIX}{domain}:{option}")).map(|value| value.to_lowercase());
        let (backend, range) = (value("backend").unwrap_or_else(|| "tdb".to_owned()), value("range").ok_or("it has no range")?);
        let sid = || (sources.sid)(domain).ok_or("its SID is unknown; start winbind for the import");
        let option = |name: &str, key: &str| value(name).map(|number| format!("{key}={number}")).unwrap_or_default();
        let scheme = |text: String| text.parse::<Scheme>().map_err(|_| format!("the range {range} or its options cannot be used"));
        match &*backend {
            "rid" => self.schemes.push(scheme(format!("{} rid {range} {}", sid()?, option("base_rid", "base_rid")))?),
            "ad" if is_own && value("schema_mode").is_none_or(|mode| mode == "rfc2307") => {
                self.schemes.push(scheme(format!("{} ad {range}", sid()?))?);
            }
            "autorid" => {
                let (scheme, dump) = (scheme(format!("autorid {range} {}", option("rangesize", "size")))?, sources.dump.clone()?);
                self.slots.extend(dump.lines().filter(|line| line.starts_with("RANGE ")).filter_map(|line| line.parse().ok()));
                self.add_table(&dump, &scheme);
                self.schemes.push(scheme);
            }
            "tdb" => {
                self.add_table(&sources.dump.clone()?, &scheme(format!("ad {range}"))?);
                notes.extend(is_own.then(|| {
                    "ids for accounts that winbind has not seen yet: add a free range, as in tenure idmap set schemes+='autorid 2000000-49999999'".to_owned()
                }));
            }
            _ => return Err(format!("the nodes do not have the backend {backend} with these options")),
        }
        self.parameters.extend(
            ["backend", "range", "base_rid", "rangesize", "schema_mode"].map(|option| format!("{PREFIX}{domain}:{option}")),
        );
        Ok(())
    }

    /// Adds the single ids that winbind has counted up in a range. It ignores those of a domain that has got a backend of its own since.
    fn add_table(&mut self, dump: &str, of: &Scheme) {
        let has_scheme = |sid: &Sid| {
            sid.split().is_some_and(|(domain, _)| self.schemes.iter().any(|scheme| scheme.domain == domain.to_string()))
        };
        let counts = |entry: &FixedId| entry.ids.iter().all(|id| of.range.contains(&id.number())) && !has_scheme(&entry.sid);
        let lines = dump.lines().filter(|line| line.starts_with("UID ") || line.starts_with("GID "));
        let entries: BTreeSet<FixedId> =
            lines.filter_map(|line| line.parse().ok()).filter(counts).chain(self.table.iter().cloned()).collect();
        self.table = entries.into_iter().collect();
    }

    /// All keys are set, so that none stays from the default of a join.
    pub(super) fn record(&self) -> Table {
        fn texts(items: &[impl ToString]) -> Value {
            items.iter().map(ToString::to_string).collect::<Vec<_>>().into()
        }
        let keys = [("schemes", texts(&self.schemes)), ("slots", texts(&self.slots)), ("table", texts(&self.table))];
        keys.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
    }
}
