//! The catalog of problems. Each row says everything that the list, the notifiers and the alert rules need.

/// What a problem affects, and therefore whether the reports of two nodes describe the same problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope {
    /// The node that reports it.
    Node,
    /// The whole cluster, whether only the leader or every node reports it.
    Cluster,
}

/// What a problem is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Concern {
    /// The nodes and their configuration. `cluster verify` waits for it to be resolved.
    Nodes,
    /// What people, devices, identity providers or destinations do, or what a rolling restart passes through. Healthy
    /// nodes can have it.
    Usage,
}

/// A kind of problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProblemKind {
    /// The stable name, on which scripts and the UI match.
    pub name: &'static str,
    /// What problems of this kind affect.
    pub scope: Scope,
    /// How problems of this kind are presented, and to whom.
    pub guide: &'static Guide,
}

/// What is known about every problem of a kind.
#[derive(Debug, PartialEq, Eq)]
pub struct Guide {
    /// What it is about.
    pub concern: Concern,
    /// The permission to see it in an organization.
    pub permission: &'static str,
    /// Its page in the admin UI, relative to that of its organization or formation if it has one.
    pub page: &'static str,
    /// The chart's alerts for it, without their prefix. Without any, the alert `Problem` covers it.
    pub alerts: &'static [&'static str],
    /// The headline, unless the problem has its own.
    pub title: &'static str,
    /// What to do, unless the problem has a remedy of its own.
    pub remedy: &'static str,
}

macro_rules! kinds {
    ($(
        $(#[$doc:meta])*
        $kind:ident = $name:literal, $scope:ident, $concern:ident, $permission:literal, $page:literal, $alerts:expr,
            $title:literal, $remedy:literal;
    )*) => {
        $(
            $(#[$doc])*
            pub const $kind: ProblemKind = ProblemKind {
                name: $name,
                scope: Scope::$scope,
                guide: &Guide { concern: Concern::$concern, permission: $permission, page: $page, alerts: &$alerts, title: $title, remedy: $remedy },
            };
        )*
        /// Every kind.
        pub const ALL: &[ProblemKind] = &[$(Self::$kind,)*];
    };
}

impl ProblemKind {
    kinds! {
        /// The admin token's file can't be reloaded.
        ADMIN_TOKEN_FILE = "admin_token", Node, Nodes, "cluster:read", "/cluster", ["FileRejected"],
            "The admin token's file can't be reloaded", "fix the file";
        /// The admin token was used although a user or group administers the platform.
        ADMIN_TOKEN_USED = "access", Node, Usage, "cluster:read", "/access", [],
            "The admin token is in use", "sign in with your own account, and keep the token for emergencies";
        /// An alarm is raised. The subject is the alarm's code.
        ALARM = "alarm", Node, Nodes, "cluster:read", "/cluster", ["Alarm", "VolumeFilling"],
            "An alarm is raised", "follow the runbook that `peat-gateway cluster status` names";
        /// The API's certificate files can't be reloaded.
        API_CERTIFICATE_FILE = "api_certificate", Node, Nodes, "cluster:read", "/cluster", ["FileRejected"],
            "The API's certificate can't be reloaded", "fix the certificate and key files";
        /// Audit entries can't be forwarded.
        AUDIT_FORWARDING = "audit_forwarding", Cluster, Usage, "audit:read", "/audit", [],
            "Audit entries can't be forwarded", "fix the destination or its credentials; see `peat-gateway audit forward show`";
        /// A node's last backup has failed.
        BACKUPS = "backups", Node, Nodes, "cluster:read", "/cluster/backups", ["BackupFailing", "BackupStale"],
            "Backups are failing", "check PEAT_BACKUP_DIR";
        /// A node's disk was rolled back, and some of its backups are from the history that was lost.
        BACKUPS_AHEAD = "backups_ahead", Node, Nodes, "cluster:read", "/cluster/backups", [],
            "Backups are ahead of the cluster's state", "restore the newest of them, or move or delete them";
        /// The cluster's secrets are encrypted with a key that only a node's data directory has.
        BACKUP_KEY = "backup_key", Node, Nodes, "cluster:read", "/cluster/backups", [],
            "Backups need a key that isn't configured", "see `peat-gateway keys status`";
        /// Devices haven't renewed certificates that expire soon. The subject is the formation's ID.
        CERTIFICATE_EXPIRY = "certificate_expiry", Cluster, Usage, "certificate:read", "/certificates?show=ending", ["DeviceCertificatesExpiring"],
            "Device certificates expire soon", "let the devices connect and renew them, or issue new ones";
        /// The cluster token's file can't be reloaded.
        CLUSTER_TOKEN_FILE = "cluster_token", Node, Nodes, "cluster:read", "/cluster", ["FileRejected"],
            "The cluster token's file can't be reloaded", "fix the file";
        /// Formations are incomplete, or their status is unknown.
        COMPLETENESS = "completeness", Cluster, Usage, "formation:read", "", ["FormationIncomplete"],
            "A formation is incomplete", "see `peat-gateway formation completeness`";
        /// CRLs are missing or out of date.
        CRLS = "crls", Node, Usage, "cluster:read", "/cluster", ["CrlOutdated"],
            "CRLs are missing or out of date", "import a current CRL, or make its distribution point reachable";
        /// The leader can't connect to reachable devices.
        DEVICE_CONNECTIONS = "mesh", Cluster, Usage, "cluster:read", "/cluster", [],
            "The leader can't connect to devices", "check the firewall for the mesh ports";
        /// The disk is filling up.
        DISK_FORECAST = "disk_forecast", Node, Nodes, "cluster:read", "/cluster", ["DiskFillingUp"],
            "The disk is filling up", "limit the history, or enlarge the volume";
        /// Devices hold conflicting versions of documents. The subject is the formation's ID.
        DIVERGED_DOCUMENTS = "diverged_documents", Cluster, Usage, "formation:read", "/documents?diverged=true", [],
            "Documents are diverged", "choose a version with `peat-gateway document resolve`";
        /// Formations are close to their quota of documents.
        DOCUMENT_QUOTA = "document_quota", Cluster, Usage, "cluster:read", "/orgs", ["DocumentQuota"],
            "Formations are near their quota of documents", "let documents expire, or raise the quota";
        /// A device key is in use at two addresses.
        DUPLICATE_DEVICE_KEYS = "mesh keys", Cluster, Usage, "cluster:read", "/cluster", [],
            "A device key is in use twice", "revoke the key, and enroll both devices again";
        /// A link's traffic is far out of proportion to its device's changes. The subject is the formation's ID and the device.
        EXCESS_TRAFFIC = "excess_traffic", Cluster, Usage, "certificate:read", "/devices", [],
            "A device's link carries too much traffic", "see `peat-gateway device get`";
        /// Keys that existed before the cluster required the FIPS build are in use. The subject is their kind.
        FIPS_KEYS = "fips_keys", Cluster, Usage, "access:read", "", [],
            "Keys from before the FIPS conversion are in use", "replace them";
        /// No device of a formation is connected. The subject is the formation's ID.
        FORMATION_LOST = "formation_lost", Cluster, Usage, "formation:read", "/devices", ["FormationLost"],
            "A formation has lost all its devices", "check their power and network";
        /// Organizations exceed their history size limit.
        HISTORY = "history", Cluster, Usage, "organization:read", "", [],
            "The document history exceeds its limit", "see `peat-gateway org history`";
        /// Identity providers fail their probes.
        IDENTITY_PROVIDERS = "identity_providers", Node, Usage, "cluster:read", "/cluster", ["IdentityProviderFailing"],
            "Identity providers are failing", "run `peat-gateway idp check`";
        /// The leader isn't consuming commands from NATS.
        INGRESS = "ingress", Cluster, Nodes, "cluster:read", "/cluster", ["IngressDown"],
            "Commands over NATS aren't consumed", "see `peat-gateway ingress status`";
        /// Commands from NATS have failed.
        INGRESS_DEAD_LETTERS = "ingress_dead_letters", Cluster, Usage, "cluster:read", "/cluster", ["IngressDeadLetters"],
            "Commands over NATS have failed", "see `peat-gateway ingress dead-letters`";
        /// Some organizations' commands are late.
        INGRESS_DEGRADED = "ingress_degraded", Cluster, Usage, "cluster:read", "/cluster", [],
            "Commands over NATS are late", "see `peat-gateway ingress status`";
        /// The node lacks a key that the cluster uses.
        KEYS = "keys", Node, Nodes, "cluster:read", "/cluster", [],
            "A key is missing", "configure the key on this node";
        /// A key provider is failing. The subject is the key's name.
        KEY_PROVIDER = "key_provider", Node, Nodes, "cluster:read", "/cluster", ["KeyProviderDown"],
            "A key provider is failing", "see `peat-gateway keys status`";
        /// The initial members can't be read from Kubernetes.
        KUBERNETES_BOOTSTRAP = "kubernetes_founding", Node, Nodes, "cluster:read", "/cluster", ["KubernetesFailing"],
            "The initial members can't be read from Kubernetes", "check the pod's service account";
        /// The leader label can't be updated.
        KUBERNETES_LABEL = "kubernetes_label", Node, Nodes, "cluster:read", "/cluster", ["KubernetesFailing"],
            "The leader label can't be updated", "check the pod's service account";
        /// The membership can't be reconciled with the StatefulSet.
        KUBERNETES_MEMBERS = "kubernetes_members", Node, Nodes, "cluster:read", "/cluster", ["KubernetesFailing"],
            "The members don't follow the StatefulSet", "check the pod's service account";
        /// A rollout can't be reconciled.
        KUBERNETES_ROLLOUT = "kubernetes_rollout", Node, Nodes, "cluster:read", "/cluster", ["KubernetesFailing"],
            "A rollout can't be reconciled", "check the pod's service account";
        /// A formation's UDP port isn't exposed.
        MESH_PORTS = "mesh_ports", Cluster, Nodes, "cluster:read", "/cluster", ["FormationIncomplete"],
            "A formation's port isn't exposed", "expose more UDP ports";
        /// A move to another cluster has stopped an organization.
        MOVING_ORGANIZATIONS = "moving_organizations", Cluster, Usage, "organization:read", "", [],
            "An organization is stopped for a move", "see `peat-gateway org move status`";
        /// A member doesn't respond to the leader.
        NODE_DOWN = "node_down", Node, Nodes, "cluster:read", "/cluster", ["NodeMissing"],
            "A node is down", "start it, or remove it with `peat-gateway cluster remove`";
        /// Notifiers fail to deliver their messages.
        NOTIFIERS = "notifiers", Cluster, Usage, "organization:read", "/notifiers", ["NotifierFailing"],
            "A notifier is failing", "fix its webhook, and run `peat-gateway notifier test`";
        /// A node responds, but serves no requests.
        NOT_READY = "not_ready", Node, Nodes, "cluster:read", "/cluster", ["NodeMissing"],
            "A node is not ready", "see `peat-gateway cluster status`";
        /// The node that lists the problems has no `PEAT_BACKUP_DIR`.
        NO_BACKUPS = "no_backups", Cluster, Nodes, "cluster:read", "/cluster/backups", ["BackupMissing"],
            "No backups are scheduled", "set PEAT_BACKUP_DIR to a bucket or a directory";
        /// The leader's open file limit holds formations back.
        OPEN_FILES = "open_files", Cluster, Nodes, "cluster:read", "/cluster", ["FormationIncomplete"],
            "The open file limit holds formations back", "raise the limit";
        /// A node's peers, callers or backups show another cluster where its own should be.
        OTHER_CLUSTER = "other_cluster", Node, Nodes, "cluster:read", "/cluster", [],
            "Another cluster is where this one should be", "see `peat-gateway cluster status` on each node";
        /// The peer certificate files can't be reloaded.
        PEER_CERTIFICATE_FILES = "peer_certificates", Node, Nodes, "cluster:read", "/cluster", ["FileRejected"],
            "The peer certificates can't be reloaded", "fix the certificate and key files";
        /// Devices wait for an operator's approval. The subject is the formation's ID.
        PENDING_ENROLLMENTS = "pending_enrollments", Cluster, Usage, "enrollment:read", "", [],
            "Devices are waiting for approval", "decide with `peat-gateway enrollment approve` or `deny`";
        /// An organization uses most of a quota.
        QUOTA = "quota", Cluster, Usage, "organization:read", "", ["QuotaNearLimit"],
            "A quota is nearly used up", "delete something, or raise the quota with `peat-gateway org update`";
        /// A node can't write or replay the recovery log, or finds another cluster's at its destination.
        RECOVERY_LOG = "recovery_log", Node, Nodes, "cluster:read", "/cluster/backups", [],
            "The recovery log needs attention", "check PEAT_BACKUP_DIR";
        /// A restored cluster is waiting to be released.
        RESTORED = "restored", Cluster, Nodes, "cluster:read", "/cluster", [],
            "The restored cluster delivers nothing until it is released", "run `peat-gateway cluster release`";
        /// A restore has left a formation's rotation open, or its devices unconfirmed. The subject is the formation's ID and the cause.
        RESTORED_ROTATION = "restored_rotation", Cluster, Usage, "certificate:read", "/rotation", [],
            "A rotation needs an operator after a restore", "see `peat-gateway formation rotation`";
        /// A rollout is waiting for a pod.
        ROLLOUT = "rollout", Cluster, Nodes, "cluster:read", "/cluster", ["RolloutWaiting"],
            "A rollout is waiting for a pod", "see `peat-gateway cluster status`";
        /// The nodes' own public URLs or outbound lists differ from each other, or from the cluster's.
        SETTINGS_CONFLICT = "settings_conflict", Cluster, Usage, "cluster:read", "/cluster", [],
            "The nodes and the cluster disagree about a setting",
            "set it with `peat-gateway cluster settings`, and remove it from the nodes' configuration or make it the same there";
        /// Devices have exceeded their contact interval.
        SILENT_DEVICES = "silent_devices", Cluster, Usage, "certificate:read", "/devices?filter=state:silent", ["DevicesSilent"],
            "A device is silent", "check the device, or mute or retire it with `peat-gateway device`";
        /// Sinks need an operator.
        SINKS = "sinks", Cluster, Usage, "sink:read", "/sinks", ["SinkFailing", "SinkDeadLetters"],
            "A sink needs attention", "see `peat-gateway sink status`";
        /// A node's TLS certificate or CA expires soon. The subject says which.
        TLS_EXPIRY = "tls_expiry", Node, Nodes, "cluster:read", "/cluster", ["CertificateExpiring"],
            "A TLS certificate expires soon", "renew it with `peat-gateway prepare --from`, or replace its files, which the node reloads";
        /// An API token or a SCIM token expires soon.
        TOKEN_EXPIRY = "token_expiry", Cluster, Usage, "access:read", "/access", ["TokenExpiring"],
            "A token expires soon", "rotate it, or delete it if it is no longer needed";
        /// The name of a trusted proxy doesn't resolve.
        TRUSTED_PROXY_NAMES = "trusted_proxy_names", Node, Nodes, "cluster:read", "/cluster", [],
            "The name of a trusted proxy doesn't resolve", "check PEAT_TRUSTED_PROXIES and DNS";
        /// The cluster has exactly two voters.
        TWO_VOTERS = "two_voters", Cluster, Nodes, "cluster:read", "/cluster", [],
            "The cluster has only two voters", "add a third voter, or remove one with `peat-gateway cluster remove`";
        /// The migration of an earlier release's data has taken people's access. The subject is their provider.
        UNMATCHED_PEOPLE = "unmatched_people", Cluster, Usage, "access:read", "", [],
            "People have lost their access in the upgrade", "see `peat-gateway scim unmatched`";
        /// Some members run a build with a newer cluster version than the cluster's.
        UPGRADE = "upgrade", Cluster, Nodes, "cluster:read", "/cluster", ["UpgradePending"],
            "An upgrade is pending", "see `peat-gateway cluster status`";
    }

    /// Returns the kind that has this name, which a node of a later release may have reported.
    pub fn named(name: &str) -> Self {
        Self::ALL
            .iter()
            .copied()
            .find(|kind| kind.name == name)
            .unwrap_or_else(|| Self::node("unknown"))
    }

    /// Returns the kind of an entry of `problems` in `/health`. In every release, an entry starts with its kind's name.
    pub fn of_health_entry(entry: &str) -> Self {
        Self::named(entry.split_once(": ").map_or("", |(name, _)| name))
    }

    /// Whether a problem of this kind only counts problems that are also reported for each organization.
    pub fn is_summary(self) -> bool {
        matches!(
            self,
            Self::AUDIT_FORWARDING
                | Self::COMPLETENESS
                | Self::DOCUMENT_QUOTA
                | Self::HISTORY
                | Self::MOVING_ORGANIZATIONS
                | Self::NOTIFIERS
                | Self::SILENT_DEVICES
                | Self::SINKS
        )
    }

    /// Returns a node's kind of problem that isn't in the catalog.
    pub(crate) const fn node(name: &'static str) -> Self {
        let guide = &Guide {
            concern: Concern::Nodes,
            permission: "cluster:read",
            page: "/cluster",
            alerts: &[],
            title: "A node has a problem",
            remedy: "see the node's log",
        };
        Self { name, scope: Scope::Node, guide }
    }
}
