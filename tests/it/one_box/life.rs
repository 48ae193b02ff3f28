//! The whole life of one box, with the commands of its guide. It is configured by hand, so that it can change
//! its address and clock on loopback; `prepare::guide` installs and grows a prepared one.

use std::fs;

use peat_gateway_harness::certificates;
use peat_gateway_harness::ports::PortRange;

use super::machine::{Machine, Network};
use super::{wait_problem, wait_voters};
use crate::support::cli::finish;
use crate::support::runbook::{OperatorShell, blocks};
use crate::support::site::{Device, TIMEOUT, run};
use crate::support::{wait_for, wall_clock};

const GUIDE: &str = "one-box.md";
const ADVERTISED: &str = "gateway.example.com";
const SETTINGS: &str = r#"
[keys]
kek_file = "/etc/peat-gateway/kek"
[mesh]
advertise = ["gateway.example.com"]
[backup]
dir = "/mnt/backups"
"#;
const PEER_SETTINGS: &str = r#"
[cluster]
peer_bind = "0.0.0.0:7400"
peer_address = "gateway-1.example.com:7400"
join = ["gateway-1.example.com:7400", "gateway-2.example.com:7400", "gateway-3.example.com:7400"]
token_file = "/etc/peat-gateway/cluster-token"
peer_ca = "/etc/peat-gateway/peer-ca.pem"
peer_cert = "/etc/peat-gateway/peer.pem"
peer_key = "/etc/peat-gateway/peer.key"
"#;
/// The life ends at the real time, because the kernel dates the backups' files by that.
const INSTALLED: &str = "-29d";

struct Life {
    network: Network,
    first: Machine,
    /// The operator's and the devices' shell, whose clock is always right.
    operator: OperatorShell,
    /// The documents that devices have written.
    written: Vec<String>,
}

impl Life {
    fn follow(&self, commands: &str) {
        self.operator.run(&self.first.localized(commands));
    }

    /// Starts a device, which enrolls unless it has run before.
    fn device(&self, name: &str) -> Device {
        self.operator.run(&format!(
            "test -e {name}.join || peat-gateway token create field --org acme --label {name} --uses 1 --join > {name}.join"
        ));
        Device::start(&self.operator, "", name, &format!("--join-file {name}.join --state {name}"))
    }

    /// Has a device write a document, and checks that the gateway has it and all earlier ones.
    async fn delivers(&mut self, name: &str, key: &str) {
        let mut device = self.device(name);
        device.write(key, "today");
        self.written.push(key.to_owned());
        let api = self.first.api();
        wait_for(key, TIMEOUT, || async {
            let all = api.get_json("/orgs/acme/formations/field/documents").await?.to_string();
            if self.written.iter().all(|key| all.contains(key)) { Ok(()) } else { Err(all) }
        })
        .await;
        device.switch_off();
    }

    async fn wait_healthy(&self) {
        let api = self.first.api();
        wait_for("a cluster without problems", TIMEOUT, || async {
            let health = api.get_json("/health").await?;
            let problems = api.get_json("/problems").await?;
            let mut all = problems.as_array().into_iter().flatten();
            let is_healthy = health["status"] == "ok" && all.all(|one| one["org_id"] != "");
            if is_healthy { Ok(()) } else { Err(format!("{health} {problems}")) }
        })
        .await;
    }

    async fn is_switched_off_for_a_month(&mut self) {
        self.first.cut_power();
        // It boots with its last saved time, and then gets the right one.
        self.first.boot(&self.network).await;
        wall_clock::set_in(&self.operator.folder, "+0");
        self.first.set_clock("+0");
        self.delivers("unit-1", "log:month").await;
        self.wait_healthy().await;
    }

    async fn boots_with_a_flat_battery(&mut self) {
        self.first.cut_power();
        self.first.set_clock("-1y");
        self.first.boot(&self.network).await;
        let alarm = wait_problem(&self.first.api(), "alarm").await;
        assert_eq!(alarm["subject"], "clock_ahead");
        self.delivers("unit-1", "log:battery").await;
        self.first.set_clock("+0");
        self.wait_healthy().await;
    }

    async fn changes_its_address(&mut self) {
        self.first.shut_down();
        self.first.host = "127.0.0.2";
        self.network.names = vec![(ADVERTISED.to_owned(), self.first.host.to_owned())];
        self.operator.url = self.first.url();
        self.first.boot(&self.network).await;
        self.delivers("unit-2", "log:moved").await;
        self.wait_healthy().await;
    }

    async fn loses_its_only_disk(&mut self, release: &str) {
        self.follow("peat-gateway cluster backups --now");
        self.first.lose_disk();
        self.first.power_on(&self.network);
        let api = self.first.api();
        wait_for("the node to find its backups", TIMEOUT, || async {
            let response = api.get("/readyz").await?;
            let is_waiting = response.status == 503 && response.body.contains("snapshot restore");
            if is_waiting { Ok(()) } else { Err(response.body) }
        })
        .await;
        self.first.shut_down();
        fs::rename(self.first.data(), self.network.directory.join("empty")).expect("a directory");
        self.follow(
            "peat-gateway snapshot restore /mnt/backups --data-dir /var/lib/peat-gateway/data",
        );
        self.first.boot(&self.network).await;
        self.follow(release);
        self.delivers("unit-2", "log:restored").await;
        self.wait_healthy().await;
    }

    async fn grows(&mut self) -> [Machine; 2] {
        let mut others = ["second", "third"].map(|name| Machine::install(&self.network, name));
        for (number, machine) in (1..).zip([&self.first].into_iter().chain(&others)) {
            let address = format!("{}:{}", machine.host, machine.peer_port);
            self.network.names.push((format!("gateway-{number}.example.com:7400"), address));
        }
        self.first.shut_down();
        self.first.configure(PEER_SETTINGS);
        self.first.boot(&self.network).await;
        for machine in &mut others {
            machine.configure(SETTINGS);
            machine.configure(PEER_SETTINGS);
            machine.boot(&self.network).await;
        }
        wait_voters(&self.first.api(), 3).await;
        self.delivers("unit-2", "log:grown").await;
        self.wait_healthy().await;
        others
    }

    async fn loses_the_first_disk(&mut self) {
        self.first.lose_disk();
        self.first.boot(&self.network).await;
        wait_for("the replacement of the lost member", TIMEOUT, || async {
            let status = self.operator.run("peat-gateway cluster status").stdout;
            let command = status.lines().find_map(|line| line.split_once("run: "));
            let command = command.ok_or_else(|| status.clone())?.1;
            let promotion = finish(self.operator.shell(command));
            if promotion.code == 0 { Ok(()) } else { Err(format!("{promotion:?}")) }
        })
        .await;
        self.follow("peat-gateway cluster transfer --to first");
        wait_voters(&self.first.api(), 3).await;
        self.delivers("unit-2", "log:replaced").await;
        self.wait_healthy().await;
    }
}

#[test]
fn one_box_keeps_its_devices_and_documents_through_its_whole_life() {
    run(async || {
        let [_, _, check, lifetime] = blocks(GUIDE).try_into().expect("four sets of commands");
        let [_, _, _, check_grown, ..] = &blocks("change-cluster.md")[..] else {
            panic!("too few blocks")
        };
        let [.., release] = &blocks("lost-site.md")[..] else { panic!("no blocks") };
        let directory = tempfile::tempdir().expect("a directory");
        let hosts = ["127.0.0.1", "127.0.0.2"].map(str::to_owned);
        certificates::generate(directory.path(), &hosts).expect("the certificates");
        wall_clock::set_in(directory.path(), INSTALLED);
        let network = Network {
            directory: directory.path().to_owned(),
            mesh_ports: PortRange::claim(),
            names: vec![(ADVERTISED.to_owned(), "127.0.0.1".to_owned())],
        };
        let mut first = Machine::install(&network, "first");
        first.configure(SETTINGS);
        first.set_clock(INSTALLED);
        first.boot(&network).await;
        let operator = OperatorShell {
            folder: directory.path().to_owned(),
            url: first.url(),
            bind: String::new(),
            variables: wall_clock::variables(directory.path()).into(),
        };
        let mut life = Life { network, first, operator, written: Vec::new() };
        life.follow(&check);
        life.follow(&lifetime);
        life.delivers("unit-1", "log:installed").await;
        life.wait_healthy().await;

        life.is_switched_off_for_a_month().await;
        life.boots_with_a_flat_battery().await;
        life.changes_its_address().await;
        life.loses_its_only_disk(release).await;
        let _others = life.grows().await;
        life.follow(check_grown);
        life.loses_the_first_disk().await;
    });
}
