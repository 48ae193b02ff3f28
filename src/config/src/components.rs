//! The components' settings. A field's doc comment is its text in `docs/reference/configuration.md`.

use std::net::SocketAddr;
use std::path::PathBuf;

use peat_gateway_host::secret::Secret;
use peat_gateway_keys::Kek;

use super::given::Given;
use super::network::Network;
use super::setting::{Section, Setting, Value, components};

components! {
    /// The HTTP API and where this node keeps its data.
    Gateway in "gateway" {
        /// Address and port on which the HTTP API listens. Another address than loopback needs
        /// `PEAT_ADMIN_TOKEN`, or `--insecure-open`; and other machines are served only with `tls_cert`, behind
        /// `trusted_proxies`, or with `allow_plain_http`.
        bind: SocketAddr = "127.0.0.1:8080", "PEAT_GATEWAY_BIND", "bind";
        /// Directory of all that this node stores. One process at a time.
        data_dir: PathBuf = "./data", "PEAT_GATEWAY_DATA_DIR", "data-dir";
        /// URL at which clients and the other nodes' `GET /cluster` find this node's HTTP API. Without
        /// it: `http://`, or `https://` with `tls_cert`, and `bind`, with the host's name in the place of a wildcard
        /// address.
        http_advertise: Option<String> = "", "PEAT_HTTP_ADVERTISE", "http-advertise";
        /// Folder whose UI is served at `/_/` instead of the one in the binary: `ui/dist/site`, or any folder with an
        /// `index.html`. The folder is read for each request, and all its files are public.
        ui_dir: Option<PathBuf> = "", "PEAT_UI_DIR", "ui-dir";
        /// Bearer token of the administrator: at least 16 bytes. Without it only loopback is served. Several, one a
        /// line, are all let in, so that a token can be replaced without a gap.
        admin_token: Option<Secret> = "", "PEAT_ADMIN_TOKEN", "admin-token";
        /// Serves everybody who can reach the bind address, without any token. For closed test
        /// networks only.
        insecure_open: bool = "false", "PEAT_INSECURE_OPEN", "insecure-open";
        /// PEM file of the HTTP API's certificate chain. With it and `tls_key` the API speaks TLS only.
        tls_cert: Option<PathBuf> = "", "PEAT_TLS_CERT", "tls-cert";
        /// PEM file of its key.
        tls_key: Option<PathBuf> = "", "PEAT_TLS_KEY", "tls-key";
        /// Addresses and networks of load balancers and other proxies, as `10.0.0.0/8`, `fd00::/8` or `192.0.2.7`. Their
        /// headers `X-Forwarded-For` and `X-Forwarded-Proto` say who the client is and whether it spoke TLS; name only
        /// proxies that set both themselves.
        trusted_proxies: Vec<Network> = "", "PEAT_TRUSTED_PROXIES", "trusted-proxies";
        /// Host names whose addresses are trusted like `trusted_proxies`, looked up every 2 seconds. On Kubernetes: a
        /// headless Service that selects the ingress controller's pods.
        trusted_proxy_names: Vec<String> = "", "PEAT_TRUSTED_PROXY_NAMES", "trusted-proxy-names";
        /// Serves other machines over plain HTTP too, so that tokens and secrets travel in clear. For closed test
        /// networks only; `--insecure-open` implies it.
        allow_plain_http: bool = "false", "PEAT_ALLOW_PLAIN_HTTP", "allow-plain-http";
        /// Milliseconds of a planned stop during which `/readyz` says 503 and requests are still served, so that
        /// proxies send them elsewhere before this node hands on leadership and drains; at most 60000. Longer than
        /// a proxy takes to see it: probe interval times failures. A node without peers doesn't wait.
        drain_lead_ms: u64 = "3000", "PEAT_DRAIN_LEAD_MS", "drain-lead-ms";
        /// Milliseconds between looks at the files of certificates and tokens, 100 to 3600000. What changed is used without
        /// a restart; SIGHUP looks at once. The sealing key is read at the start only.
        reload_check_ms: u64 = "2000", "PEAT_RELOAD_CHECK_MS", "reload-check-ms";
        /// Seconds between two signed checkpoints of the audit log. The leader's value counts.
        audit_checkpoint_interval_s: u64 = "3600", "PEAT_AUDIT_CHECKPOINT_INTERVAL_S", "audit-checkpoint-interval-s";
    }

    /// Signing in through identity providers; the same on all nodes.
    Identity in "identity" {
        /// URL at which browsers reach the gateway, as `https://gateway.example.com`; providers send people back to it.
        /// Without it: each node's own `gateway.http_advertise`.
        public_url: Option<String> = "", "PEAT_PUBLIC_URL", "public-url";
        /// Lets the providers of organisations be at loopback, link-local and private addresses, and be asked through
        /// `https_proxy`. The platform's providers always may.
        allow_private: bool = "false", "PEAT_IDP_ALLOW_PRIVATE", "idp-allow-private";
        /// Asks clients of the HTTP API for a certificate, such as a smart card's; clients without one are served too.
        /// Needs `gateway.tls_cert`.
        client_certificates: bool = "false", "PEAT_TLS_CLIENT_CERTIFICATES", "tls-client-certificates";
        /// Issuer of an OpenID provider for the whole platform, which gets the id `sso`. Needs the feature `oidc`.
        oidc_issuer_url: Option<String> = "", "PEAT_OIDC_ISSUER_URL", "oidc-issuer-url";
        /// The gateway's client id at that provider.
        oidc_client_id: Option<String> = "", "PEAT_OIDC_CLIENT_ID", "oidc-client-id";
        /// The client's secret. A public client has none.
        oidc_client_secret: Option<Secret> = "", "PEAT_OIDC_CLIENT_SECRET", "oidc-client-secret";
        /// The provider's group whose members have the role `platform-admin`.
        oidc_admin_group: Option<String> = "", "PEAT_OIDC_ADMIN_GROUP", "oidc-admin-group";
        /// The claim that lists groups; a nested one is written as `realm_access.roles`. Without it: `groups`.
        oidc_groups_claim: Option<String> = "", "PEAT_OIDC_GROUPS_CLAIM", "oidc-groups-claim";
        /// The claim that names a person; people must not be able to choose its value. Without it: a verified `email`.
        oidc_name_claim: Option<String> = "", "PEAT_OIDC_NAME_CLAIM", "oidc-name-claim";
        /// Scopes that a sign-in asks for besides `openid`. Without them: `profile` and `email`.
        oidc_scopes: Vec<String> = "", "PEAT_OIDC_SCOPES", "oidc-scopes";
        /// Audiences of which an access token must name one. Without them: the client id.
        oidc_audiences: Vec<String> = "", "PEAT_OIDC_AUDIENCES", "oidc-audiences";
        /// PEM file of the only authorities that may sign the provider's certificate. Default: the authorities that this
        /// machine trusts.
        oidc_ca: Option<PathBuf> = "", "PEAT_OIDC_CA", "oidc-ca";
    }

    /// Keys that seal secrets before they are stored. Every key that is given here opens; the cluster knows which one
    /// seals, and `peat-gateway keys rotate` changes it to the one that `provider` says.
    Keys in "keys" {
        /// The provider that wraps the data keys: `local` (the key of `PEAT_KEK`), `vault` (Vault
        /// or OpenBao), `aws-kms`, or `plaintext` (nothing is sealed; for experiments only, and
        /// only when asked for by this name). `auto` is `aws-kms` where `kms_key_arn` is set, else
        /// `vault` where `vault_addr` is, else `local`.
        provider: String = "auto", "PEAT_KEY_PROVIDER", "key-provider";
        /// The key-encryption key: 64 hexadecimal digits or 32 bytes in base64, the same on all nodes of a cluster. Without it
        /// a cluster of one makes a key in its data directory and warns, and a cluster of several is
        /// refused.
        kek: Option<Kek> = "", "PEAT_KEK", "kek";
        /// The previous key-encryption key, which opens older secrets until all are re-wrapped.
        kek_previous: Option<Kek> = "", "PEAT_KEK_PREVIOUS", "kek-previous";
        /// Also opens secrets that stand in clear, while a cluster moves away from `plaintext`.
        /// Anybody who can write to the disks could plant such secrets meanwhile.
        accept_plaintext: bool = "false", "PEAT_KEY_ACCEPT_PLAINTEXT", "key-accept-plaintext";
        /// Vault's or OpenBao's address, `https://host:port`; `http` to loopback only. Needs the feature `vault`.
        vault_addr: Option<String> = "", "PEAT_VAULT_ADDR", "vault-addr";
        /// Token at Vault. A token's file is read again after each refusal, so that an agent may replace the token.
        vault_token: Option<Secret> = "", "PEAT_VAULT_TOKEN", "vault-token";
        /// Instead of a token: the role id of an AppRole, together with `vault_secret_id`, or without it the role of
        /// this pod's Kubernetes service account.
        vault_role: Option<String> = "", "PEAT_VAULT_ROLE", "vault-role";
        /// The AppRole's secret id.
        vault_secret_id: Option<Secret> = "", "PEAT_VAULT_SECRET_ID", "vault-secret-id";
        /// Where the login method is mounted. Without it: `approle` or `kubernetes`.
        vault_auth_mount: Option<String> = "", "PEAT_VAULT_AUTH_MOUNT", "vault-auth-mount";
        /// File with the Kubernetes service account's token.
        vault_jwt_file: PathBuf = "/var/run/secrets/kubernetes.io/serviceaccount/token", "PEAT_VAULT_JWT_FILE", "vault-jwt-file";
        /// Namespace of Vault Enterprise or OpenBao.
        vault_namespace: Option<String> = "", "PEAT_VAULT_NAMESPACE", "vault-namespace";
        /// PEM file of the only authorities that may sign Vault's certificate. By default the
        /// authorities that this machine trusts.
        vault_ca: Option<PathBuf> = "", "PEAT_VAULT_CA", "vault-ca";
        /// Where the Transit engine is mounted.
        vault_mount: String = "transit", "PEAT_VAULT_MOUNT", "vault-mount";
        /// Name of the Transit key; it must have been made with `derived=true`.
        vault_transit_key: String = "peat-gateway", "PEAT_VAULT_TRANSIT_KEY", "vault-transit-key";
        /// Name of the previous Transit key, which opens older secrets until all are re-wrapped.
        vault_transit_key_previous: Option<String> = "", "PEAT_VAULT_TRANSIT_KEY_PREVIOUS", "vault-transit-key-previous";
        /// ARN of the AWS KMS key, not of an alias. Credentials and endpoint are taken from where AWS' own tools take
        /// them. Needs the feature `aws-kms`.
        kms_key_arn: Option<String> = "", "PEAT_KMS_KEY_ARN", "kms-key-arn";
        /// ARN of the previous AWS KMS key, which opens older secrets until all are re-wrapped.
        kms_key_arn_previous: Option<String> = "", "PEAT_KMS_KEY_ARN_PREVIOUS", "kms-key-arn-previous";
    }

    /// This node's part in a cluster. With nothing set it is a cluster of one.
    Cluster in "cluster" {
        /// What people call this node, as in `cluster status`. Without it: the host's name.
        node_name: Option<String> = "", "PEAT_NODE_NAME", "node-name";
        /// Address and port on which this node listens for the other nodes.
        peer_bind: Option<SocketAddr> = "", "PEAT_PEER_BIND", "peer-bind";
        /// `host:port` at which the other nodes reach it; a name is resolved at each connect. Without
        /// it: `peer_bind`, which must not be a wildcard then.
        peer_address: Option<String> = "", "PEAT_PEER_ADDRESS", "peer-address";
        /// Peer addresses of all first members, this node's included, the same on each. Used only while
        /// the data directory belongs to no cluster.
        initial_peers: Vec<String> = "", "PEAT_INITIAL_PEERS", "initial-peers";
        /// What a node with a new data directory does. `auto`: joins or makes a cluster, as `join`,
        /// `discover` or `initial_peers` say; with none of them a cluster of one. `wait`: waits for
        /// `peat-gateway cluster init`, `cluster join`, or `cluster add` on a member.
        bootstrap: String = "auto", "PEAT_BOOTSTRAP", "bootstrap";
        /// Peer addresses of members, `host:port`: a node with a new data directory asks them to be taken
        /// in, gets the log as a learner, and a vote when it has caught up.
        join: Vec<String> = "", "PEAT_JOIN", "join";
        /// With `join`: stays without a vote until `peat-gateway cluster promote`.
        join_learner_only: bool = "false", "PEAT_JOIN_LEARNER_ONLY", "join-learner-only";
        /// Names, `host:port`, whose addresses are those of all first members, as a headless Kubernetes
        /// service has. Where they lead to nodes that are new, `expect` of them make a cluster; where
        /// they lead to a cluster, a node with a new data directory joins it.
        discover: Vec<String> = "", "PEAT_DISCOVER", "discover";
        /// With `discover`: how many first members there are, the same on each.
        expect: u64 = "0", "PEAT_EXPECT", "expect";
        /// With `discover`, in the place of `expect`: the Kubernetes StatefulSet that this node is a pod of. The members
        /// then follow its replicas, a pod with a new volume takes its lost member's place, only voters are ready, and
        /// the leader's pod has the label `peat-gateway/leader`.
        stateful_set: Option<String> = "", "PEAT_STATEFUL_SET", "stateful-set";
        /// With `stateful_set`: the Kubernetes API, usually `https://kubernetes.default.svc`; `http` to loopback only.
        kubernetes_url: Option<String> = "", "PEAT_KUBERNETES_URL", "kubernetes-url";
        /// With `stateful_set`: the directory with the service account's `token`, `ca.crt` and `namespace`.
        kubernetes_account_dir: PathBuf = "/var/run/secrets/kubernetes.io/serviceaccount", "PEAT_KUBERNETES_ACCOUNT_DIR", "kubernetes-account-dir";
        /// Learners get a vote by `peat-gateway cluster promote` only. Counts on the leader.
        manual_promotion: bool = "false", "PEAT_MANUAL_PROMOTION", "manual-promotion";
        /// For how long a learner must lack fewer than 1000 entries before it gets a vote by itself,
        /// milliseconds.
        promote_after_ms: u64 = "10000", "PEAT_PROMOTE_AFTER_MS", "promote-after-ms";
        /// Secret that the nodes of one cluster share: at least 16 bytes.
        token: Option<Secret> = "", "PEAT_CLUSTER_TOKEN", "cluster-token";
        /// PEM file of the authority that signs all nodes' certificates. Certificates may be left out
        /// only while peers talk on loopback.
        peer_ca: Option<PathBuf> = "", "PEAT_PEER_CA", "peer-ca";
        /// PEM file of this node's certificate chain.
        peer_cert: Option<PathBuf> = "", "PEAT_PEER_CERT", "peer-cert";
        /// PEM file of its key.
        peer_key: Option<PathBuf> = "", "PEAT_PEER_KEY", "peer-key";
        /// Milliseconds between the leader's heartbeats.
        heartbeat_ms: u64 = "100", "PEAT_HEARTBEAT_MS", "heartbeat-ms";
        /// Shortest election timeout, milliseconds; at least twice the heartbeat.
        election_timeout_ms_min: u64 = "250", "PEAT_ELECTION_TIMEOUT_MS_MIN", "election-timeout-ms-min";
        /// Longest election timeout, milliseconds; also the leader's lease.
        election_timeout_ms_max: u64 = "450", "PEAT_ELECTION_TIMEOUT_MS_MAX", "election-timeout-ms-max";
        /// A snapshot is made after this many log entries.
        snapshot_entries: u64 = "20000", "PEAT_SNAPSHOT_ENTRIES", "snapshot-entries";
        /// How long this node must have run before it agrees that an upgrade is finished without an operator,
        /// milliseconds. Until an upgrade is finished, nodes can go back to the build before.
        upgrade_delay_ms: u64 = "86400000", "PEAT_UPGRADE_DELAY_MS", "upgrade-delay-ms";
        /// Log entries kept behind a snapshot, so that a node that was away for a short time needs no snapshot.
        log_entries_kept: u64 = "20000", "PEAT_LOG_ENTRIES_KEPT", "log-entries-kept";
        /// Clients' writes in consensus at once that came through this node, 4 to 16384; while several organisations
        /// write, one has three quarters of them at most. Fewer are done sooner each, too few leave the disk idle.
        writes_under_way_max: u64 = "256", "PEAT_WRITES_UNDER_WAY_MAX", "writes-under-way-max";
        /// Writes of one organisation that may wait for their turn on this node; a further one is answered with 429.
        writes_waiting_per_org_max: u64 = "1024", "PEAT_WRITES_WAITING_PER_ORG_MAX", "writes-waiting-per-org-max";
        /// Writes of all organisations that may wait on this node; a further one is answered with 429.
        writes_waiting_max: u64 = "4096", "PEAT_WRITES_WAITING_MAX", "writes-waiting-max";
        /// Log entries that this node may have yet to apply; with more, writes are answered with 503, and the node is not
        /// ready.
        apply_lag_entries_max: u64 = "20000", "PEAT_APPLY_LAG_ENTRIES_MAX", "apply-lag-entries-max";
    }

    /// What is expected of this node's disk, and how what is on it is watched.
    Storage in "storage" {
        /// A sync that takes this many milliseconds takes the node out of leadership and readiness until the
        /// disk moves again; well below 5000, so that a failover is done by then.
        disk_stall_ms: u64 = "2000", "PEAT_DISK_STALL_MS", "disk-stall-ms";
        /// A sync that takes this many seconds makes `/livez` fail, so that a supervisor restarts the process;
        /// 0 for never.
        disk_stall_restart_s: u64 = "60", "PEAT_DISK_STALL_RESTART_S", "disk-stall-restart-s";
        /// Clients' writes are refused while the data directory has less than this many MiB free. 0 takes no
        /// notice of the space and keeps no ballast.
        disk_free_mib_min: u64 = "512", "PEAT_DISK_FREE_MIB_MIN", "disk-free-mib-min";
        /// The least free space in percent of the file system; the lower of the two limits counts.
        /// 0 switches both off.
        disk_free_percent_min: u64 = "5", "PEAT_DISK_FREE_PERCENT_MIN", "disk-free-percent-min";
        /// MiB held back by the file `ballast`, at most half of the limit above. It is removed when a quarter
        /// of the limit is left, so that the log can be written while the node drains.
        ballast_mib: u64 = "32", "PEAT_BALLAST_MIB", "ballast-mib";
        /// MiB of log entries. Beyond, a snapshot is made and the log behind it purged until half is left,
        /// whatever `cluster.snapshot_entries` and `cluster.log_entries_kept` say. While a node is sent a snapshot, it
        /// may be as much more as that has. 0 for no such bound.
        log_mib_max: u64 = "256", "PEAT_LOG_MIB_MAX", "log-mib-max";
        /// Seconds between two comparisons of the nodes' state hashes; 0 for none.
        comparison_interval_s: u64 = "10", "PEAT_COMPARISON_INTERVAL_S", "comparison-interval-s";
        /// Seconds from one pass over everything that is stored to the next; 0 for none.
        scrub_interval_s: u64 = "3600", "PEAT_SCRUB_INTERVAL_S", "scrub-interval-s";
        /// MiB that such a pass reads a second, at most.
        scrub_mib_per_s: u64 = "32", "PEAT_SCRUB_MIB_PER_S", "scrub-mib-per-s";
    }

    /// The observer of meshes, on the leader.
    Mesh in "mesh" {
        /// UDP address at which formations are reached, the same on all nodes of a cluster. The first formation has this
        /// port, and further ones count up. A formation keeps its port for life (`mesh_port`). Port
        /// 0 chooses one per formation at each start. `0.0.0.0` and `[::]` both stand for all IPv4 and IPv6 addresses.
        bind: SocketAddr = "0.0.0.0:0", "PEAT_MESH_BIND", "mesh-bind";
        /// Where devices reach the gateway, if not at the address above: hosts or `host:port`, separated by commas. With a
        /// port, that is the first formation's, and the others' follow it as here.
        advertise: Vec<String> = "", "PEAT_MESH_ADVERTISE", "mesh-advertise";
        /// The gateway's node name in every mesh, the same on all nodes of a cluster; its endpoint id is
        /// derived from it.
        node_name: String = "peat-gateway", "PEAT_MESH_NODE_NAME", "mesh-node-name";
    }

    /// Delivery to sinks, on the leader.
    Cdc in "cdc" {
        /// Directory below which every file sink has its own. Without it: `sinks` in the data directory.
        file_sink_dir: Option<PathBuf> = "", "PEAT_FILE_SINK_DIR", "file-sink-dir";
        /// Kafka brokers of sinks that name none, as `host:9092`, separated by commas. Needs the feature `kafka`.
        kafka_brokers: Option<String> = "", "PEAT_CDC_KAFKA_BROKERS", "cdc-kafka-brokers";
        /// NATS server of sinks that name none, as `nats://host:4222`, or several of one cluster, separated by commas.
        /// Needs the feature `nats`.
        nats_url: Option<String> = "", "PEAT_CDC_NATS_URL", "cdc-nats-url";
        /// Replicas of a JetStream stream that delivery creates, 1 to 5; an existing stream is never changed.
        nats_stream_replicas: u64 = "1", "PEAT_CDC_NATS_STREAM_REPLICAS", "cdc-nats-stream-replicas";
        /// Lets webhooks go to loopback, link-local and private addresses.
        webhook_allow_private: bool = "false", "PEAT_WEBHOOK_ALLOW_PRIVATE", "webhook-allow-private";
        /// Proxy through which webhooks go, as `http://proxy:3128`, except to the hosts that `NO_PROXY` names. The proxy looks
        /// up the endpoints' names, so it also decides which networks they may lead to.
        webhook_proxy: Option<Secret> = "", "PEAT_WEBHOOK_PROXY", "webhook-proxy";
    }

    /// Snapshots that this node saves by itself.
    Backup in "backup" {
        /// Directory into which this node saves a snapshot of the whole state every `interval_s`; it must
        /// lie outside the data directory, better on another disk. Without it none are saved. Nodes may
        /// share one: each keeps and deletes only its own.
        dir: Option<PathBuf> = "", "PEAT_BACKUP_DIR", "backup-dir";
        /// Seconds between two snapshots.
        interval_s: u64 = "3600", "PEAT_BACKUP_INTERVAL_S", "backup-interval-s";
        /// How many are kept; the oldest goes only when a newer one was read back and found whole.
        keep: u64 = "24", "PEAT_BACKUP_KEEP", "backup-keep";
    }

    /// What is written to stderr.
    Log in "log" {
        /// Filter by level (`error`, `warn`, `info`, `debug`, `trace`, `off`) and module, as `info` or
        /// `info,peat_gateway::mesh=debug`. The default leaves out
        /// what the consensus library repeats many times a second while a node is away.
        filter: String = "info,openraft=error", "PEAT_LOG", "log";
        /// `text` for people, `json` for collectors: one object a line.
        format: String = "text", "PEAT_LOG_FORMAT", "log-format";
    }
}
