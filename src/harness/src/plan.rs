//! The addresses and settings of a cluster's nodes.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::certificates::{CA, CERT, KEY};

/// A node's settings, as environment variables.
pub type Environment = BTreeMap<String, OsString>;

/// Where one node listens and keeps its data.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Member {
    /// The node's name in the cluster status.
    pub name: String,
    /// The IP address that the node listens on. An IPv6 address has brackets.
    pub host: String,
    /// The port of the node's HTTP API.
    pub http_port: u16,
    /// The port at which other nodes reach this node.
    pub peer_port: u16,
    /// The UDP port of the first formation. With 0, the default, the system chooses each formation's port.
    pub mesh_port: u16,
    /// The node's data directory.
    pub data: PathBuf,
    /// Whether the node bootstraps the cluster, which is the default, or joins it later.
    pub is_initial: bool,
}

impl Member {
    /// Returns an initial member.
    pub fn new(name: &str, host: &str, http_port: u16, peer_port: u16, data: PathBuf) -> Self {
        let name = name.to_owned();
        let host = host.to_owned();
        Self { name, host, http_port, peer_port, mesh_port: 0, data, is_initial: true }
    }

    /// Returns the `host:port` of the node's API.
    pub fn http_address(&self) -> String {
        format!("{}:{}", self.host, self.http_port)
    }

    /// Returns the URL of the node's API.
    pub fn url(&self) -> String {
        format!("http://{}", self.http_address())
    }

    /// Returns the `host:port` at which other nodes reach this node.
    pub fn peer_address(&self) -> String {
        format!("{}:{}", self.host, self.peer_port)
    }

    /// Returns the `host:port` at which devices reach the first formation while this node is the leader.
    pub fn mesh_address(&self) -> String {
        format!("{}:{}", self.host, self.mesh_port)
    }
}

/// The nodes of a cluster, and the settings that they share.
pub struct Plan {
    members: Vec<Member>,
    shared: Environment,
}

impl Plan {
    /// Returns a plan whose file sinks write to `sinks`. Add the keys and tokens with [`Plan::with`].
    pub fn new(members: Vec<Member>, sinks: &Path) -> Self {
        Self { members, shared: Environment::new() }
            .with("PEAT_FILE_SINK_DIR", sinks)
            // The receivers of webhooks run on the same machine.
            .with("PEAT_WEBHOOK_ALLOW_PRIVATE", "true")
    }

    /// Adds a setting for every node. It takes precedence over the settings that the plan derives.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<OsString>) -> Self {
        self.shared.insert(name.to_owned(), value.into());
        self
    }

    /// Enables mutual TLS between the nodes, with the files of [`crate::certificates::generate`].
    #[must_use]
    pub fn with_peer_tls(self, directory: &Path) -> Self {
        self.with("PEAT_PEER_CA", directory.join(CA))
            .with("PEAT_PEER_CERT", directory.join(CERT))
            .with("PEAT_PEER_KEY", directory.join(KEY))
    }

    /// Makes the nodes stop without first waiting for a load balancer to notice.
    #[must_use]
    pub fn without_load_balancer(self) -> Self {
        self.with("PEAT_DRAIN_LEAD_MS", "0")
    }

    /// Returns each member with all of its settings.
    pub fn nodes(&self) -> impl Iterator<Item = (&Member, Environment)> {
        let initial = self.members.iter().filter(|member| member.is_initial);
        let initial = initial.map(Member::peer_address).collect::<Vec<_>>().join(",");
        self.members.iter().map(move |member| {
            let peers = if member.is_initial { "PEAT_INITIAL_PEERS" } else { "PEAT_JOIN" };
            let own = [
                ("PEAT_NODE_NAME", member.name.clone().into()),
                ("PEAT_GATEWAY_DATA_DIR", member.data.clone().into()),
                ("PEAT_GATEWAY_BIND", member.http_address().into()),
                ("PEAT_HTTP_ADVERTISE", member.url().into()),
                ("PEAT_PEER_BIND", member.peer_address().into()),
                ("PEAT_PEER_ADDRESS", member.peer_address().into()),
                ("PEAT_MESH_BIND", member.mesh_address().into()),
                (peers, initial.clone().into()),
            ];
            let own = own.into_iter().map(|(name, value)| (name.to_owned(), value));
            (member, own.chain(self.shared.clone()).collect())
        })
    }
}

/// Returns a command that runs the gateway's binary without the caller's settings, contexts and sessions.
///
/// `wrapper` is a command such as `nsenter` or `strace`, or empty. It must `exec` the binary, so that signals to the
/// child reach the gateway.
pub fn gateway_command(wrapper: &[String], binary: &Path) -> Command {
    let mut command = match wrapper {
        [] => Command::new(binary),
        [program, arguments @ ..] => {
            let mut command = Command::new(program);
            command.args(arguments).arg(binary);
            command
        }
    };
    for (name, _) in std::env::vars_os() {
        if ["PEAT_", "OTEL_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    // Nothing can be read or created under this path.
    command.env("XDG_CONFIG_HOME", "/dev/null").env("XDG_STATE_HOME", "/dev/null");
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_member_joins_the_initial_members() {
        let mut members: Vec<_> =
            (1..=3).map(|n| Member::new("node", "[::1]", n, 10 + n, PathBuf::new())).collect();
        members[2].is_initial = false;
        let plan = Plan::new(members, Path::new("sinks"));
        let nodes: Vec<_> = plan.nodes().map(|(_, environment)| environment).collect();
        assert_eq!(nodes[1]["PEAT_INITIAL_PEERS"], "[::1]:11,[::1]:12");
        assert_eq!(nodes[2]["PEAT_JOIN"], "[::1]:11,[::1]:12");
        assert!(!nodes[2].contains_key("PEAT_INITIAL_PEERS"));
    }
}
