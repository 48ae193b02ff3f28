//! A machine with the packaged configuration, further settings and a clock of its own.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use peat_gateway_harness::ports::PortRange;
use peat_gateway_harness::{Process, certificates};
use rustix::process::Signal;

use crate::support::api::Api;
use crate::support::cli::text;
use crate::support::cluster::{ADMIN_TOKEN, CLUSTER_TOKEN, KEK, RELAXED_ELECTION_MS, command};
use crate::support::site::TIMEOUT;
use crate::support::{self, ports, wait_for, wall_clock};

pub(super) struct Machine {
    /// Stands for the root directory.
    root: PathBuf,
    name: String,
    pub host: &'static str,
    pub peer_port: u16,
    http_port: u16,
    /// The lines of each section of the configuration.
    sections: BTreeMap<String, Vec<String>>,
    process: Process,
}

/// What the machines of a site have in common.
pub(super) struct Network {
    pub directory: PathBuf,
    pub mesh_ports: PortRange,
    /// The settings' addresses, and those that stand for them.
    pub names: Vec<(String, String)>,
}

impl Machine {
    /// Installs the package's configuration, and the files that the settings name.
    pub(super) fn install(network: &Network, name: &str) -> Self {
        let root = network.directory.join(name);
        let etc = root.join("etc/peat-gateway");
        fs::create_dir_all(&etc).expect("a directory");
        let shared = |file| fs::read_to_string(network.directory.join(file)).expect("a PEM file");
        for (file, content) in [
            ("kek", KEK.to_owned()),
            ("admin-token", ADMIN_TOKEN.to_owned()),
            ("cluster-token", CLUSTER_TOKEN.to_owned()),
            ("peer-ca.pem", shared(certificates::CA)),
            ("peer.pem", shared(certificates::CERT)),
            ("peer.key", shared(certificates::KEY)),
        ] {
            fs::write(etc.join(file), content).expect("a file");
            fs::set_permissions(etc.join(file), fs::Permissions::from_mode(0o640)).expect("a mode");
        }
        let mut machine = Self {
            process: Process::new(root.join("log")),
            root,
            name: name.to_owned(),
            host: "127.0.0.1",
            peer_port: ports::free(),
            http_port: ports::free(),
            sections: BTreeMap::new(),
        };
        let packaged = fs::read_to_string(support::root().join("packaging/config.toml"));
        machine.configure(&packaged.expect("the packaged configuration"));
        machine.set_clock("+0");
        machine
    }

    /// Adds settings to the sections that they name.
    pub(super) fn configure(&mut self, settings: &str) {
        let mut section = "";
        for line in settings.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if line.starts_with('[') {
                section = line;
            } else {
                self.sections.entry(section.to_owned()).or_default().push(line.to_owned());
            }
        }
    }

    /// Moves the guide's absolute paths below this machine's root.
    pub(super) fn localized(&self, guide: &str) -> String {
        let root = text(&self.root);
        let paths = ["/etc/peat-gateway", "/var/lib/peat-gateway", "/mnt/backups"];
        paths.iter().fold(guide.to_owned(), |all, path| all.replace(path, &format!("{root}{path}")))
    }

    pub(super) fn set_clock(&self, offset: &str) {
        wall_clock::set_in(&self.root, offset);
    }

    pub(super) fn data(&self) -> PathBuf {
        self.localized("/var/lib/peat-gateway/data").into()
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}:{}", self.host, self.http_port)
    }

    pub(super) fn api(&self) -> Api {
        Api::new(vec![self.url()])
    }

    pub(super) fn power_on(&mut self, network: &Network) {
        let file = self.root.join("etc/peat-gateway/config.toml");
        fs::write(&file, self.configuration(network)).expect("the configuration");
        let mut node = command();
        node.args(["serve", "--config", text(&file)]).envs(wall_clock::variables(&self.root)).envs(
            [
                ("PEAT_NODE_NAME", self.name.clone()),
                ("PEAT_MESH_BIND", format!("{}:{}", self.host, network.mesh_ports.first)),
                ("PEAT_ELECTION_TIMEOUT_MS_MIN", RELAXED_ELECTION_MS.0.to_string()),
                ("PEAT_ELECTION_TIMEOUT_MS_MAX", RELAXED_ELECTION_MS.1.to_string()),
                ("PEAT_DISK_STALL_MS", "20000".to_owned()),
                ("PEAT_DRAIN_LEAD_MS", "0".to_owned()),
                ("PEAT_PROMOTE_AFTER_MS", "500".to_owned()),
            ],
        );
        self.process.start(&mut node).expect("the gateway starts");
    }

    fn configuration(&self, network: &Network) -> String {
        let sections = self.sections.iter();
        let all = sections.map(|(section, lines)| format!("{section}\n{}\n", lines.join("\n")));
        let peer = format!("{}:{}", self.host, self.peer_port);
        let own = self
            .localized(&all.collect::<String>())
            .replace("127.0.0.1:8080", &format!("{}:{}", self.host, self.http_port))
            .replace("0.0.0.0:7400", &peer)
            .replace(r#"= "gateway-1.example.com:7400""#, &format!(r#"= "{peer}""#));
        network.names.iter().fold(own, |all, (name, address)| all.replace(name, address))
    }

    pub(super) async fn boot(&mut self, network: &Network) {
        self.power_on(network);
        let api = self.api();
        wait_for(&format!("{} to be ready", self.name), TIMEOUT, || api.get_json("/readyz")).await;
    }

    pub(super) fn cut_power(&mut self) {
        self.process.kill();
    }

    pub(super) fn shut_down(&mut self) {
        self.process.stop(Signal::TERM);
    }

    pub(super) fn lose_disk(&mut self) {
        self.cut_power();
        fs::remove_dir_all(self.data()).expect("the data directory");
    }

    fn log(&self) -> &Path {
        self.process.log()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("--- {} ---\n{}", self.name, support::log_tail(self.log()));
        }
    }
}
