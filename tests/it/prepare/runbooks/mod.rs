//! Follows all runbooks in sequence on one packaged cluster, with devices and a Postgres sink throughout.
//!
//! Every command that changes something is read from the manual. Only the outside world is added: an identity provider,
//! a database, devices, and the failures.

mod fleet;
mod leaver;
mod sign_in;

use serde_json::Value;

use super::site::{Machine, Site};
use crate::support::net::{Network, scenario};
use crate::support::provider::Provider;
use crate::support::runbook::{blocks, blocks_in};
use crate::support::sink_servers::{Kind, Server};
use crate::support::site::TIMEOUT;
use crate::support::wait_for;
use fleet::Fleet;

/// Returns a page's sets of commands.
fn page<const N: usize>(name: &str) -> [String; N] {
    blocks(name).try_into().unwrap_or_else(|_| panic!("{name} has {N} sets of commands"))
}

/// The commands of "Change a prepared cluster".
struct Changes {
    copy: String,
    install: String,
    restart: String,
    verify: String,
    grow: String,
    renew: String,
    promote: String,
    new_key: String,
    rotate: String,
}

struct Life {
    network: Network,
    site: Site,
    fleet: Fleet,
    provider: Provider,
    changes: Changes,
    /// Installs the package and a prepared directory, opens the ports, and starts the service.
    start: String,
}

#[test]
fn all_runbooks_work_in_sequence_and_the_sink_equals_the_devices_after_each() {
    let name = "all_runbooks_work_in_sequence_and_the_sink_equals_the_devices_after_each";
    scenario(&format!("{}::{name}", module_path!()), 3, |network| async move {
        let Some(provider) = Provider::start().await else { return };
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let mut life = Life::install(network, provider, postgres);
        life.check("install").await;
        life.add_sign_in().await;
        life.check("sign-in").await;
        life.grow();
        life.check("grow").await;
        life.renew().await;
        life.check("renew").await;
        life.lose_a_server().await;
        life.check("lost-server").await;
        life.lose_a_device().await;
        life.check("lost-device").await;
        life.rotate_the_key();
        life.check("key").await;
        life.lose_an_administrator().await;
        life.check("administrator").await;
        life.upgrade();
        life.check("upgrade").await;
        life.lose_the_site().await;
        life.check("lost-site").await;
        life.fleet.assert_every_write_is_an_event();
    });
}

impl Life {
    fn install(network: Network, provider: Provider, postgres: Server) -> Self {
        let [prepare, verify, check, _] = page("one-box.md");
        let [_, start, ..] = page::<7>("README.md");
        let [copy, install, restart, verify_all, grow, renew, promote, new_key, rotate] =
            page("change-cluster.md");
        let changes = Changes {
            copy,
            install,
            restart,
            verify: verify_all,
            grow,
            renew,
            promote,
            new_key,
            rotate,
        };
        network.share_port(postgres.port);
        network.share_port(provider.url.rsplit(':').next().unwrap().parse().unwrap());
        let site = Site::boot(&network);
        site.operator.run(&prepare);
        site.operator.run(&format!("cp acme/recovery-file {}", site.courier()));
        site.servers[0].run(&start);
        site.operator.run(&verify);
        site.operator.run(&check);
        let fleet = Fleet::enroll(&site.operator, postgres);
        Self { network, site, fleet, provider, changes, start }
    }

    fn operator(&self) -> &Machine {
        &self.site.operator
    }

    fn json(&self, line: &str) -> Value {
        self.operator().run(&format!("peat-gateway {line} -o json")).json()
    }

    async fn until(&self, line: &str, holds: impl Fn(&Value) -> bool) -> Value {
        wait_for(line, TIMEOUT, || {
            let output = self.operator().try_run(&format!("peat-gateway {line} -o json"));
            let value = serde_json::from_str(&output.stdout).ok().filter(&holds);
            std::future::ready(value.ok_or(output))
        })
        .await
    }

    async fn check(&mut self, step: &str) {
        println!("checking the sink after: {step}");
        self.fleet.write(step);
        self.fleet.wait_for_the_sink().await;
    }

    fn install_change(&self) {
        self.operator().run(&self.changes.copy);
        for server in &self.site.servers {
            server.run(&self.changes.install);
        }
    }

    fn restart_all(&self) {
        for server in &self.site.servers {
            server.run(&self.changes.restart);
            self.operator().run(&self.changes.verify);
        }
    }

    fn add_other_nodes(&self) {
        self.operator().run(&self.changes.copy);
        for server in &self.site.servers[1..] {
            server.run(&self.start);
        }
        self.operator().run(&self.changes.verify);
        self.site.servers[0].run(&self.changes.install);
        self.site.servers[0].run(&self.changes.restart);
        self.operator().run(&self.changes.verify);
    }

    fn grow(&self) {
        self.operator().run(&self.changes.grow);
        self.add_other_nodes();
        assert_eq!(self.json("session show")["name"], "ann@example.com");
    }

    async fn renew(&self) {
        let fingerprints = |vitals: &Value| {
            let nodes = vitals.as_array().into_iter().flatten();
            Vec::from_iter(nodes.map(|node| node["vitals"]["peer_certificate_sha256"].clone()))
        };
        let before = fingerprints(&self.json("cluster vitals"));
        self.operator().run(&self.changes.renew);
        self.install_change();
        let is_new = |one: &Value| one.is_string() && !before.contains(one);
        self.until("cluster vitals", |vitals| fingerprints(vitals).iter().all(is_new)).await;
        self.operator().run(&self.changes.verify);
    }

    async fn lose_a_server(&mut self) {
        self.operator().run("peat-gateway cluster transfer --to gw-2.example.com");
        self.site.replace(&self.network, 2);
        self.operator().run(self.changes.copy.lines().nth(1).unwrap());
        self.site.servers[1].run(&self.start);
        let status =
            self.until("cluster status", |all| all.to_string().contains("--replaces")).await;
        let status = status.to_string();
        let (_, advice) = status.split_once("cluster promote ").expect("the command");
        let words =
            Vec::from_iter(advice.split(|one: char| !one.is_ascii_alphanumeric() && one != '-'));
        self.operator()
            .run(&format!("new={} lost={}\n{}", words[0], words[2], self.changes.promote));
        self.operator().run(&self.changes.verify);
    }

    async fn lose_a_device(&mut self) {
        let [revoke, rotate, _, status, finish] = page("lost-device.md");
        self.operator().run(&revoke);
        self.fleet.lose("unit-2");
        self.operator().run(&rotate);
        self.fleet.renew(&self.site.operator);
        self.check("moved").await;
        let status = status.trim().trim_start_matches("peat-gateway ");
        self.until(status, |rotation| rotation["waiting"] == 0 && rotation["moved"] == 2).await;
        self.operator().run(&finish);
    }

    fn rotate_the_key(&self) {
        let before = self.json("keys status")["sealing"].clone();
        self.operator().run(&self.changes.new_key);
        self.install_change();
        self.restart_all();
        self.operator().run(&self.changes.rotate);
        assert_ne!(self.json("keys status")["sealing"], before);
        // The file from the first day opens a backup that needs the new key.
        self.operator().run("peat-gateway cluster backups --now");
        self.rehearse();
    }

    fn rehearse(&self) {
        let [rehearse, ..] = page::<5>("lost-site.md");
        let output = self.site.servers[0].run(&format!("cd {}\n{rehearse}", self.site.courier()));
        assert!(output.stderr.contains("the recovery file opens the backup"), "{output:?}");
    }

    /// The package has the same build, because the last release can't do the steps before. `upgrade.rs` covers that one.
    fn upgrade(&self) {
        let commands = blocks_in("upgrade.md", "console");
        let [status, restart, wait, finalize] =
            [0, 1, 2, 3].map(|at| commands[at].replace("$ ", ""));
        self.operator().run(&status);
        for server in &self.site.servers {
            server.run(self.start.lines().next().unwrap());
            server.run(&restart);
            self.operator().run(&wait.replace("gw-1.example.com", &server.name));
        }
        self.operator().run(&finalize);
    }

    async fn lose_the_site(&mut self) {
        let [_, restore, fetch, clean_up, release] = page("lost-site.md");
        let courier = self.site.courier();
        self.operator().run("peat-gateway cluster backups --now");
        self.check("after-the-backup").await;
        let revoke =
            "peat-gateway certificate revoke unit-4 --formation field --org acme --reason lost";
        self.site.servers[0].wait_for_recovery_log(|| drop(self.operator().run(revoke))).await;
        self.fleet.lose("unit-4");
        self.site.servers[0]
            .run(&format!("kill -STOP $(cat /run/service.pid); cp -r /mnt/backups {courier}"));
        for node in 1..=3 {
            self.site.replace(&self.network, node);
        }
        self.operator().run("rm -r acme .config .local");
        self.fleet.write("during-the-outage");

        let server = &self.site.servers[0];
        let package = self.start.lines().filter(|line| !line.contains("prepared"));
        server.run(&Vec::from_iter(package).join("\n"));
        server.run(&format!("cp -r {courier}/backups /mnt; cp {courier}/recovery-file ."));
        let output = server.run(&restore);
        assert!(output.stdout.contains("has replayed the recovery log, and is held"), "{output:?}");
        self.operator().run(&fetch);
        server.run(&clean_up);
        assert_eq!(self.json("cluster status")["restored"]["held"], true);
        assert_eq!(
            self.json("certificate get unit-4 --formation field --org acme")["revoked"],
            true
        );
        self.operator().run(&release);
        self.add_other_nodes();
        self.log_in("ann").await;
    }
}
