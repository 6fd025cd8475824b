//! The configuration, as the built binary reads it.

use crate::common::{err, out, run, tenure};

const SMALL: &str = r#"cluster = "nas-east"
node = "n1"
listen = "127.0.0.1:7101"
data = "/var/lib/tenure"
members = { n1 = "127.0.0.1:7101" }
"#;

fn file(text: &str) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), text).expect("it is written");
    file
}

#[test]
fn a_typo_ends_with_2_and_says_where_and_what_was_meant() {
    let file = file(&format!("{SMALL}brek_timeout = \"35s\"\n"));
    let path = file.path().to_str().expect("text");
    let output = run(&["serve", "--config", path]);
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(err(&output), format!("tenure: {path}:6: there is no key 'brek_timeout'; did you mean 'break_timeout'?\n"));
    assert_eq!(out(&output), "");
}

#[test]
fn values_that_contradict_each_other_end_with_2() {
    let file = file(&format!("{SMALL}timings.heartbeat = \"200ms\"\n"));
    let output = run(&["serve", "--config", file.path().to_str().expect("text")]);
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(
        err(&output),
        "tenure: timings.election_min (150ms) must be at least 2 times timings.heartbeat (200ms): one late heartbeat must not cause an election\n"
    );
}

#[test]
fn a_file_that_is_not_there_ends_with_2() {
    let output = run(&["serve", "--config", "/no/such/file.toml"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(err(&output).starts_with("tenure: cannot read the configuration /no/such/file.toml: "), "{}", err(&output));
}

#[test]
fn flags_win_over_the_environment_and_both_over_the_file() {
    let file = file(&format!("{SMALL}break_timeout = \"30s\"\nscan_interval = \"900ms\"\nlog.filter = \"warn\"\n"));
    let output = tenure()
        .args(["serve", "--print-config", "--break-timeout", "20s", "--config"])
        .arg(file.path())
        .env("TENURE_BREAK_TIMEOUT", "25s")
        .env("TENURE_SCAN_INTERVAL", "800ms")
        .output()
        .expect("the binary starts");
    let printed = out(&output);
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    for line in ["break_timeout = \"20s\"", "scan_interval = \"800ms\"", "filter = \"warn\"", "checkpoint_interval = \"10s\""] {
        assert!(printed.contains(line), "{line} in {printed}");
    }
}

#[test]
fn the_printed_configuration_is_a_configuration() {
    let small = file(SMALL);
    let once = run(&["serve", "--print-config", "--config", small.path().to_str().expect("text")]);
    let printed = file(&out(&once));
    let twice = run(&["serve", "--print-config", "--config", printed.path().to_str().expect("text")]);
    assert_eq!(out(&once), out(&twice), "{}", err(&twice));
    assert!(!out(&once).is_empty());
}

#[test]
fn everything_can_be_said_without_a_file() {
    let output = tenure()
        .args(["serve", "--print-config"])
        .envs([("TENURE_CLUSTER", "x"), ("TENURE_NODE", "n2"), ("TENURE_LISTEN", "0.0.0.0:7101"), ("TENURE_DATA", "/data")])
        .envs([
            ("TENURE_PLAINTEXT", "true"),
            ("TENURE_ADVERTISE", "nas2:7101"),
            ("TENURE_MEMBERS", "n1=nas1:7101,n2=nas2:7101,n3=nas3:7101"),
        ])
        .output()
        .expect("the binary starts");
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    assert!(out(&output).contains("n3 = \"nas3:7101\""), "{}", out(&output));
}

/// Scripts that start containers often set a variable to nothing to leave it out.
#[test]
fn a_variable_that_is_set_to_nothing_is_not_set() {
    let file = file(SMALL);
    let mut serve = tenure();
    serve.args(["serve", "--print-config", "--config"]).arg(file.path());
    let plain = out(&serve.output().expect("the binary starts"));
    for name in ["TENURE_JOIN", "TENURE_TLS", "TENURE_LISTEN", "TENURE_BREAK_TIMEOUT", "TENURE_PLAINTEXT", "TENURE_CLUSTER"] {
        serve.env(name, "");
    }
    let output = serve.output().expect("the binary starts");
    assert_eq!(out(&output), plain, "{}", err(&output));
    assert!(!plain.is_empty());
}

/// The configuration is printed with every value in the form that the first version reads.
#[test]
fn what_is_printed_is_canonical() {
    let text = SMALL.replace("127.0.0.1:7101\"\ndata", "localhost:7101\"\ndata").replace("\"n1\"", "1");
    let text =
        format!("\u{feff}break_timeout = \"40 seconds\"\nplaintext = \"no\"\n{text}log.filter = \"warning, raft = debug\"\n");
    let file = file(&text.replace('\n', "\r\n"));
    let output = run(&["serve", "--print-config", "--config", file.path().to_str().expect("text")]);
    let table: toml::Table = out(&output).parse().expect("TOML");
    let is = |key: &str, value: toml::Value| assert_eq!(table[key], value, "{}", err(&output));
    is("node", "n1".into());
    is("listen", "127.0.0.1:7101".into());
    is("break_timeout", "40s".into());
    is("plaintext", false.into());
    assert_eq!(table["log"]["filter"], "warn,raft=debug".into());
}

/// A page of the documents.
fn page(name: &str) -> String {
    let path = format!("{}/../docs/{name}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(&path).expect(&path)
}

/// What an operator copies from the documents must work.
#[test]
fn every_configuration_in_the_documents_is_accepted() {
    let text: String = ["nodes.md", "configuration.md", "chaos.md", "tls.md"].map(page).concat();
    let blocks: Vec<&str> = text.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    assert!(blocks.len() >= 4, "the configurations are gone from the documents");
    for block in blocks {
        let file = file(block);
        let output = run(&["serve", "--print-config", "--config", file.path().to_str().expect("text")]);
        assert_eq!(output.status.code(), Some(0), "{block}\n{}", err(&output));
    }
}

/// Every key that the node prints has a row, and the row has the printed default.
#[test]
fn every_key_is_documented() {
    let text = page("configuration.md");
    let small = file(&format!("{SMALL}smb = {{ listen = \"127.0.0.1:7445\" }}\nnfs = {{ listen = \"127.0.0.1:7049\" }}\n"));
    let output = run(&["serve", "--print-config", "--config", small.path().to_str().expect("text")]);
    let keys = keys("", &out(&output).parse().expect("TOML"));
    assert!(keys.iter().any(|(key, _)| key == "smb.limits.stall"), "{keys:?} {}", err(&output));
    for (key, value) in keys {
        let (_, row) = text.split_once(&format!("\n| `{key}` | ")).unwrap_or_else(|| panic!("docs/configuration.md lacks {key}"));
        // A default in words, such as "required", has no value to compare.
        if let Some(default) = row.split(" |").next().and_then(|cell| cell.strip_prefix('`')?.strip_suffix('`')) {
            assert_eq!(default, value.as_str().map_or_else(|| value.to_string(), str::to_owned), "the default of {key}");
        }
    }
}

/// The keys and values of a table and of those in it. Each key has the names of the tables that it is in.
fn keys(inside: &str, table: &toml::Table) -> Vec<(String, toml::Value)> {
    let mut found = Vec::new();
    for (key, value) in table {
        match value.as_table() {
            Some(inner) if key != "members" => found.extend(keys(&format!("{inside}{key}."), inner)),
            _ => found.push((format!("{inside}{key}"), value.clone())),
        }
    }
    found
}
