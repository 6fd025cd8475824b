//! Finds out whether keytab, clock, DNS and domain controllers fit together.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::controller::Controller;
use super::{Domain, Query, now, winbind};
use crate::auth::kerberos::SKEW_MAX;

/// The name of a check, and a sentence that says what is right or what is wrong.
pub type Finding = (&'static str, Result<String, String>);

impl Domain {
    /// `addresses` are those of which a name of the server has to have one. Any will do if there are none.
    pub async fn check(&self, addresses: &[IpAddr]) -> Vec<Finding> {
        // The domain's own name leads to its controllers.
        let (named, realm) = (&self.0.config.controllers[..], [self.realm().to_lowercase()]);
        let hosts = if named.is_empty() { &realm } else { named };
        self.check_at(hosts.iter().map(|host| Controller::new(&self.realm(), host, None)).collect(), addresses).await
    }

    /// Like [`Self::check`], with the outcomes of the caller's searches for controllers.
    pub async fn check_at(&self, controllers: Vec<Result<Controller, String>>, addresses: &[IpAddr]) -> Vec<Finding> {
        let keys = self.keytab();
        let versions: BTreeSet<u32> = keys.entries.iter().map(|entry| entry.version).collect();
        let (services, hosts) = (keys.services(), self.hosts());
        let keytab = if hosts.is_empty() {
            Err("it has no service name as cifs/nas.example.net; export that too".to_owned())
        } else {
            Ok(format!("{} has AES keys of the versions {:?}", keys.account(), Vec::from_iter(versions)))
        };
        let mut findings = vec![("keytab", keytab)];
        for host in hosts {
            findings.push(("DNS", resolve(&host, addresses).await));
        }
        for controller in controllers {
            let Ok(controller) = controller.map_err(|why| findings.push(("controller", Err(why)))) else { continue };
            if let Err(why) = self.check_controller(&controller, &services, &mut findings).await {
                findings.push(("controller", Err(format!("{}: {why}", controller.host()))));
            }
        }
        if self.0.config.winbind {
            findings.push(("names", winbind::wbinfo("--ping-dc").await.map(|_| "winbind reaches a controller".to_owned())));
        }
        findings
    }

    async fn check_controller(
        &self,
        controller: &Controller,
        services: &BTreeSet<String>,
        findings: &mut Vec<Finding>,
    ) -> Result<(), String> {
        let (host, account) = (controller.host(), self.keytab().account());
        let skew = controller.time().await?.abs_diff(now());
        let clock = format!("the clocks of this machine and of {host} differ by {skew} s");
        findings.push(("clock", if skew < SKEW_MAX { Ok(clock) } else { Err(format!("{clock}; synchronise them with NTP")) }));
        controller.log_on(&self.keytab()).await.map_err(|why| {
            format!("{why}; join the domain again, or export the current keys of the account itself, as NAS$, into the keytab")
        })?;
        findings.push(("controller", Ok(format!("{host} accepts the key of {account}"))));
        for service in services {
            let opened = controller.try_service(service).await.map(|_| format!("the keytab opens tickets for {service}"));
            findings.push((
                "service",
                opened.map_err(|why| format!("{why}; give the account this service name, and export the keytab again")),
            ));
        }
        // Kerberos has no ticket for LDAP under the name of the domain.
        if !lease::case::same(host, &self.realm()) {
            let found = controller.look_up(&self.identity().0, &[&Query::of_name(&account)]).await?;
            let named = found.first().map(|(named, _)| format!("{host} knows {} as {}", named.name, named.sid));
            findings.push(("names", named.ok_or_else(|| format!("{host} does not find {account}"))));
        }
        Ok(())
    }
}

async fn resolve(host: &str, wanted: &[IpAddr]) -> Result<String, String> {
    let found =
        tokio::net::lookup_host((host, 0)).await.map_err(|error| format!("{host} has no address ({error}); add it to DNS"))?;
    let found: Vec<IpAddr> = found.map(|address| address.ip()).collect();
    if wanted.is_empty() || found.iter().any(|address| wanted.contains(address)) {
        Ok(format!("{host} leads to {found:?}"))
    } else {
        Err(format!("{host} leads to {found:?}, and the pool has {wanted:?}; correct it in DNS"))
    }
}
