//! Tells the operator what was prepared, and what to do next.

use std::path::Path;

use time::{Duration, OffsetDateTime};
use toml::Table;

use super::certificates::API_LIFETIME;
use super::directory::{Directory, KEK, NODES, RECOVERY_FILE, RECOVERY_KEY, node_path};
use super::host::Host;
use super::node::{self, MESH_PORT, MESH_PORTS, PEER_PORT, STATE_DIR};

/// A certificate that expires within this time causes a warning.
const EXPIRY_WARNING: Duration = Duration::days(30);

pub(super) struct Report<'a> {
    pub(super) new: &'a Directory,
    pub(super) previous: Option<&'a Directory>,
    /// The first node's configuration.
    pub(super) config: &'a Table,
    pub(super) expires: OffsetDateTime,
    /// Whether `previous` is from the backups.
    pub(super) is_recovered: bool,
}

impl Report<'_> {
    /// Returns the text for stdout.
    pub(super) fn instructions(&self) -> String {
        let manifest = &self.new.manifest;
        let path = self.new.path.display();
        let api_port = manifest.api_port();
        let count = manifest.nodes.len();
        let mut text = format!("Prepared {path}, with a directory for each node:\n");
        for host in &manifest.nodes {
            text += &format!("  {}\n", node_path(&self.new.path, host).display());
        }
        text += &format!(
            "\nDevices connect to  {}\nBackups go to       {}\nCertificates expire {}\n\
             Ports to open       {api_port}/tcp for the API, {PEER_PORT}/tcp between nodes, {MESH_PORT}-{}/udp for devices\n",
            node::advertised(self.config).join(", "),
            node::backup_dir(self.config).unwrap_or("-"),
            self.expires.date(),
            MESH_PORT + MESH_PORTS - 1,
        );
        // If the installer fails, the service must not start with the package's configuration.
        text += &format!(
            "\nCopy each directory to its node, which needs the package:\n  scp -r {} HOST:prepared\nThere, run:\n  \
             sudo sh prepared/install && sudo systemctl enable --now peat-gateway && rm -r prepared\n",
            self.new.path.join(NODES).join("HOST").display()
        );
        if self.previous.is_some() {
            text += "Unless only the certificates are new, restart the nodes that were running, one at a time:\n  \
                     sudo systemctl restart peat-gateway\n";
        }
        text += "Then, on this machine:\n";
        if !manifest.no_context {
            text += &format!("  peat-gateway context use {}\n", manifest.context);
        }
        for host in self.previous.iter().flat_map(|previous| &previous.manifest.nodes) {
            if !manifest.nodes.contains(host) {
                let name = host.node_name();
                text +=
                    &format!("  peat-gateway cluster remove {name}    # if it is still a member\n");
            }
        }
        text += &format!("  peat-gateway cluster verify --voters {count}\n");
        if self.previous.is_some_and(|previous| !previous.has_same(self.new, KEK)) {
            text += "  peat-gateway keys rotate    # unless the nodes already use the new key\n";
        }
        if self.previous.is_none_or(|previous| !previous.has_same(self.new, RECOVERY_KEY)) {
            text += &format!(
                "\nKeep a copy of {} outside the site, where only administrators can read it. It opens\n\
                 every backup from the nodes' next start on, and is all that a restore needs.\n",
                self.new.path.join(RECOVERY_FILE).display()
            );
        }
        let is_outdated = |one: &&Directory| !self.is_recovered && one.path != self.new.path;
        if let Some(previous) = self.previous.filter(is_outdated) {
            text += &format!("\n{path} replaces {}; delete that.\n", previous.path.display());
        }
        text
    }

    /// Returns the risks that the operator may not have intended.
    pub(super) fn warnings(&self) -> Vec<String> {
        let hosts = &self.new.manifest.nodes;
        let mut warnings = Vec::new();
        if hosts.len() == 2 {
            warnings.push(
                "two nodes stop if either fails, so they are less available than one; add a third"
                    .into(),
            );
        } else if hosts.len().is_multiple_of(2) {
            warnings.push(format!(
                "{} nodes tolerate no more failures than {}",
                hosts.len(),
                hosts.len() - 1
            ));
        }
        let is_local = |dir: &str| Path::new(dir).starts_with(STATE_DIR);
        if hosts.len() == 1 && node::backup_dir(self.config).is_some_and(is_local) {
            warnings.push(
                "the backups are beside the only copy of the data; copy them elsewhere, or use --backup-dir".into(),
            );
        }
        let advertises_nodes = hosts.iter().map(Host::as_str).eq(node::advertised(self.config));
        let has_new_nodes =
            |previous: &Directory| hosts.iter().any(|host| !previous.nodes.contains_key(host));
        if advertises_nodes && self.previous.is_some_and(has_new_nodes) {
            warnings.push(
                "enrolled devices don't know the new nodes' addresses, and any node can become the leader; see \
                 docs/operations/change-cluster.md#add-nodes"
                    .into(),
            );
        }
        if self.expires < OffsetDateTime::now_utc() + EXPIRY_WARNING {
            warnings.push(format!("a certificate or its CA expires on {}", self.expires.date()));
        }
        if self.expires > OffsetDateTime::now_utc() + API_LIFETIME + Duration::DAY {
            warnings.push(
                "macOS and iOS reject the API's certificates, because they last longer than 825 days".into(),
            );
        }
        warnings
    }
}
