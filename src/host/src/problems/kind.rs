//! The catalog of problems.

/// What a problem affects, and therefore whether the reports of two nodes describe the same problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope {
    /// The node that reports it.
    Node,
    /// The whole cluster, whether only the leader or every node reports it.
    Cluster,
}

/// A kind of problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProblemKind {
    /// The stable name, on which scripts and the UI match.
    pub name: &'static str,
    /// What problems of this kind affect.
    pub scope: Scope,
}

impl ProblemKind {
    /// The admin token was used although a user or group administers the platform.
    pub const ADMIN_TOKEN_USED: Self = Self::node("access");
    /// The admin token's file can't be reloaded.
    pub const ADMIN_TOKEN_FILE: Self = Self::node("admin_token");
    /// An alarm is raised. The subject is the alarm's code.
    pub const ALARM: Self = Self::node("alarm");
    /// The API's certificate files can't be reloaded.
    pub const API_CERTIFICATE_FILE: Self = Self::node("api_certificate");
    /// Audit entries can't be forwarded.
    pub const AUDIT_FORWARDING: Self = Self::cluster("audit_forwarding");
    /// A node's last backup has failed.
    pub const BACKUPS: Self = Self::node("backups");
    /// The cluster token's file can't be reloaded.
    pub const CLUSTER_TOKEN_FILE: Self = Self::node("cluster_token");
    /// Formations are incomplete, or their status is unknown.
    pub const COMPLETENESS: Self = Self::cluster("completeness");
    /// CRLs are missing or out of date.
    pub const CRLS: Self = Self::node("crls");
    /// The disk is filling up.
    pub const DISK_FORECAST: Self = Self::node("disk_forecast");
    /// Formations are close to their quota of documents.
    pub const DOCUMENT_QUOTA: Self = Self::cluster("document_quota");
    /// No device of a formation is connected. The subject is the formation's ID.
    pub const FORMATION_LOST: Self = Self::cluster("formation_lost");
    /// Organizations exceed their history size limit.
    pub const HISTORY: Self = Self::cluster("history");
    /// Identity providers fail their probes.
    pub const IDENTITY_PROVIDERS: Self = Self::node("identity_providers");
    /// The leader isn't consuming commands from NATS.
    pub const INGRESS: Self = Self::cluster("ingress");
    /// Commands from NATS have failed.
    pub const INGRESS_DEAD_LETTERS: Self = Self::cluster("ingress_dead_letters");
    /// Some organizations' commands are late.
    pub const INGRESS_DEGRADED: Self = Self::cluster("ingress_degraded");
    /// A key provider is failing. The subject is the key's name.
    pub const KEY_PROVIDER: Self = Self::node("key_provider");
    /// The node lacks a key that the cluster uses.
    pub const KEYS: Self = Self::node("keys");
    /// The initial members can't be read from Kubernetes.
    pub const KUBERNETES_BOOTSTRAP: Self = Self::node("kubernetes_founding");
    /// The leader label can't be updated.
    pub const KUBERNETES_LABEL: Self = Self::node("kubernetes_label");
    /// The membership can't be reconciled with the StatefulSet.
    pub const KUBERNETES_MEMBERS: Self = Self::node("kubernetes_members");
    /// A rollout can't be reconciled.
    pub const KUBERNETES_ROLLOUT: Self = Self::node("kubernetes_rollout");
    /// The leader can't connect to reachable devices.
    pub const DEVICE_CONNECTIONS: Self = Self::cluster("mesh");
    /// A device key is in use at two addresses.
    pub const DUPLICATE_DEVICE_KEYS: Self = Self::cluster("mesh keys");
    /// A formation's UDP port isn't exposed.
    pub const MESH_PORTS: Self = Self::cluster("mesh_ports");
    /// A move to another cluster has stopped an organization.
    pub const MOVING_ORGANIZATIONS: Self = Self::cluster("moving_organizations");
    /// A member doesn't respond to the leader.
    pub const NODE_DOWN: Self = Self::node("node_down");
    /// Notifiers fail to deliver their messages.
    pub const NOTIFIERS: Self = Self::cluster("notifiers");
    /// The leader's open file limit holds formations back.
    pub const OPEN_FILES: Self = Self::cluster("open_files");
    /// The peer certificate files can't be reloaded.
    pub const PEER_CERTIFICATE_FILES: Self = Self::node("peer_certificates");
    /// An organization uses most of a quota.
    pub const QUOTA: Self = Self::cluster("quota");
    /// A restored cluster is waiting to be released.
    pub const RESTORED: Self = Self::cluster("restored");
    /// A rollout is waiting for a pod.
    pub const ROLLOUT: Self = Self::cluster("rollout");
    /// Devices have exceeded their contact interval.
    pub const SILENT_DEVICES: Self = Self::cluster("silent_devices");
    /// Sinks need an operator.
    pub const SINKS: Self = Self::cluster("sinks");
    /// The name of a trusted proxy doesn't resolve.
    pub const TRUSTED_PROXY_NAMES: Self = Self::node("trusted_proxy_names");

    /// Whether a problem of this kind only counts problems that are also reported for each organization.
    pub fn is_summary(self) -> bool {
        matches!(
            self,
            Self::COMPLETENESS
                | Self::DOCUMENT_QUOTA
                | Self::HISTORY
                | Self::MOVING_ORGANIZATIONS
                | Self::NOTIFIERS
                | Self::SILENT_DEVICES
                | Self::SINKS
        )
    }

    pub(crate) const fn node(name: &'static str) -> Self {
        Self { name, scope: Scope::Node }
    }

    const fn cluster(name: &'static str) -> Self {
        Self { name, scope: Scope::Cluster }
    }
}
