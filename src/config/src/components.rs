//! Settings, by component. A field's doc comment is its description in `docs/reference/configuration.md`.

use std::net::SocketAddr;
use std::path::PathBuf;

use peat_gateway_host::kek::Kek;
use peat_gateway_host::secret::Secret;

use super::network::Network;
use super::raw::RawConfig;
use super::setting::{Section, Setting, Value, components};

components! {
    /// HTTP API and data directory.
    Gateway in "gateway" {
        /// Address and port on which the HTTP API listens. A non-loopback address requires `PEAT_ADMIN_TOKEN` or
        /// `--insecure-open`. Remote clients are served only with `tls_cert`, through `trusted_proxies`, or with
        /// `allow_plain_http`. `[::]` listens on IPv4 and, if the host has it, IPv6.
        bind: SocketAddr = "127.0.0.1:8080", "PEAT_GATEWAY_BIND", "bind";
        /// Directory for all of this node's data. Only one process can use it at a time.
        data_dir: PathBuf = "./data", "PEAT_GATEWAY_DATA_DIR", "data-dir";
        /// URL of this node's HTTP API, advertised to clients and in `GET /cluster` on other nodes. Defaults to
        /// `http://` (`https://` with `tls_cert`) followed by `bind`, with the host name substituted for a
        /// wildcard address.
        http_advertise: Option<String> = "", "PEAT_HTTP_ADVERTISE", "http-advertise";
        /// Directory to serve at `/_/` instead of the embedded UI: `ui/dist/site`, or any directory with an
        /// `index.html`. The directory is read on every request, and all files in it are public.
        ui_dir: Option<PathBuf> = "", "PEAT_UI_DIR", "ui-dir";
        /// Tiles for the UI's map: the `file://` URL of a PMTiles file, which the node serves to signed-in users, or
        /// a raster tile server's URL with `{z}`, `{x}` and `{y}`, which is public because browsers load it directly.
        /// If unset, the map shows only its built-in outlines.
        ui_tile_url: Option<String> = "", "PEAT_UI_TILE_URL", "ui-tile-url";
        /// Attribution that the map shows for the tiles of `ui_tile_url`.
        ui_tile_credit: Option<String> = "", "PEAT_UI_TILE_CREDIT", "ui-tile-credit";
        /// Admin bearer token, at least 16 bytes long. If unset, only loopback is served. To rotate a token
        /// without downtime, list several, one per line; all of them are accepted.
        admin_token: Option<Secret> = "", "PEAT_ADMIN_TOKEN", "admin-token";
        /// Serves anyone who can reach the bind address, without authentication. For isolated test networks
        /// only.
        insecure_open: bool = "false", "PEAT_INSECURE_OPEN", "insecure-open";
        /// PEM file with the HTTP API's certificate chain. If this and `tls_key` are set, the API accepts only TLS.
        tls_cert: Option<PathBuf> = "", "PEAT_TLS_CERT", "tls-cert";
        /// PEM file with the private key for `tls_cert`.
        tls_key: Option<PathBuf> = "", "PEAT_TLS_KEY", "tls-key";
        /// Addresses and networks of load balancers and other proxies, such as `10.0.0.0/8`, `fd00::/8` or
        /// `192.0.2.7`. Their `X-Forwarded-For` and `X-Forwarded-Proto` headers determine the client's address and
        /// whether it used TLS. List only proxies that set both headers themselves.
        trusted_proxies: Vec<Network> = "", "PEAT_TRUSTED_PROXIES", "trusted-proxies";
        /// Host names whose addresses are trusted like `trusted_proxies`, resolved every 2 seconds. On
        /// Kubernetes, use a headless Service that selects the ingress controller's pods.
        trusted_proxy_names: Vec<String> = "", "PEAT_TRUSTED_PROXY_NAMES", "trusted-proxy-names";
        /// Also serves remote clients over plain HTTP, which sends tokens and secrets in plaintext. For isolated
        /// test networks only. Implied by `--insecure-open`.
        allow_plain_http: bool = "false", "PEAT_ALLOW_PLAIN_HTTP", "allow-plain-http";
        /// Time in milliseconds, at most 60000, at the start of a graceful shutdown during which `/readyz` returns
        /// 503 but requests are still served. This lets proxies route traffic elsewhere before the node transfers
        /// leadership and drains. Set it higher than the proxy's probe interval times its failure threshold. A
        /// node without peers doesn't wait.
        drain_lead_ms: u64 = "3000", "PEAT_DRAIN_LEAD_MS", "drain-lead-ms";
        /// Interval in milliseconds, 100 to 3600000, between checks of certificate and token files. Changes take
        /// effect without a restart; SIGHUP triggers an immediate check. The key-encryption key is read only at
        /// startup.
        reload_check_ms: u64 = "2000", "PEAT_RELOAD_CHECK_MS", "reload-check-ms";
        /// The only hosts and networks that organizations' providers, sinks and static peers may reach, such as
        /// `public,idp.corp:443,*.mq.corp,acme=10.1.0.0/16`. If set, it must be the same on all nodes, and it
        /// overrides the cluster's list (`cluster settings --outbound-allow`). Either list overrides both
        /// `allow_private` settings. See [Outbound policy](../operations/outbound.md).
        outbound_allow: Vec<peat_gateway_net::allow_list::Entry> = "", "PEAT_OUTBOUND_ALLOW", "outbound-allow";
        /// Interval in seconds between signed audit log checkpoints. The leader's value applies.
        audit_checkpoint_interval_s: u64 = "3600", "PEAT_AUDIT_CHECKPOINT_INTERVAL_S", "audit-checkpoint-interval-s";
    }

    /// Sign-in through identity providers, configured identically on all nodes.
    Identity in "identity" {
        /// URL at which browsers reach the gateway, such as `https://gateway.example.com`, with any proxy's path. Providers redirect
        /// users back to it. Defaults to the cluster's (`cluster settings --public-url`), or else to each node's own
        /// `gateway.http_advertise`.
        public_url: Option<String> = "", "PEAT_PUBLIC_URL", "public-url";
        /// Allows organizations' providers to use loopback, link-local and private addresses, and to be reached
        /// through `https_proxy`. Always allowed for the platform's providers.
        allow_private: bool = "false", "PEAT_IDP_ALLOW_PRIVATE", "idp-allow-private";
        /// Requests a client certificate, such as a smart card's, from HTTP API clients. Clients without one are
        /// still served. Requires `gateway.tls_cert`.
        client_certificates: bool = "false", "PEAT_TLS_CLIENT_CERTIFICATES", "tls-client-certificates";
        /// The header in which trusted proxies forward the client's certificate: `x-forwarded-client-cert` (Envoy),
        /// `client-cert` (RFC 9440), or any header with URL-encoded PEM (nginx, AWS ALB). Every trusted proxy must
        /// remove this header from clients' requests.
        client_certificate_header: Option<String> = "", "PEAT_CLIENT_CERTIFICATE_HEADER", "client-certificate-header";
        /// Maximum disk space in MiB for the indexes of certificate revocation lists. One organization may use half
        /// of it. An index has about half the size of its CRL, and is stored twice during a refresh.
        crl_disk_mib_max: u64 = "2048", "PEAT_CRL_DISK_MIB_MAX", "crl-disk-mib-max";
        /// Interval in seconds at which each session is revalidated with its refresh token or certificate.
        session_revalidation_s: u64 = "300", "PEAT_SESSION_REVALIDATION_S", "session-revalidation-s";
        /// How long a session stays valid after its revalidation is due, in seconds, while the provider is
        /// unavailable.
        session_grace_s: u64 = "1800", "PEAT_SESSION_GRACE_S", "session-grace-s";
        /// Lifetime in seconds of a session that can't be revalidated, such as a SAML session, unless SCIM manages
        /// the user. No session lasts longer than 12 hours.
        session_unverified_s: u64 = "3600", "PEAT_SESSION_UNVERIFIED_S", "session-unverified-s";
        /// How long a person's API tokens stay valid after the provider last confirmed the person, in seconds,
        /// unless SCIM manages the user.
        api_token_unverified_s: u64 = "604800", "PEAT_API_TOKEN_UNVERIFIED_S", "api-token-unverified-s";
        /// Issuer URL of a platform-wide OpenID provider, which gets the ID `sso`. Requires the `oidc` feature.
        oidc_issuer_url: Option<String> = "", "PEAT_OIDC_ISSUER_URL", "oidc-issuer-url";
        /// The gateway's client ID at the OpenID provider.
        oidc_client_id: Option<String> = "", "PEAT_OIDC_CLIENT_ID", "oidc-client-id";
        /// The client secret. Leave unset for a public client.
        oidc_client_secret: Option<Secret> = "", "PEAT_OIDC_CLIENT_SECRET", "oidc-client-secret";
        /// Provider group whose members get the `platform-admin` role.
        oidc_admin_group: Option<String> = "", "PEAT_OIDC_ADMIN_GROUP", "oidc-admin-group";
        /// Claim that lists a user's groups. Write a nested claim as `realm_access.roles`. Defaults to `groups`.
        oidc_groups_claim: Option<String> = "", "PEAT_OIDC_GROUPS_CLAIM", "oidc-groups-claim";
        /// Claim that identifies a user. Users must not be able to choose its value. Defaults to a verified `email`.
        oidc_name_claim: Option<String> = "", "PEAT_OIDC_NAME_CLAIM", "oidc-name-claim";
        /// Scopes to request at sign-in, in addition to `openid`. Defaults to `profile` and `email`.
        oidc_scopes: Vec<String> = "", "PEAT_OIDC_SCOPES", "oidc-scopes";
        /// Accepted audiences. An access token must contain one of them. Defaults to the client ID.
        oidc_audiences: Vec<String> = "", "PEAT_OIDC_AUDIENCES", "oidc-audiences";
        /// PEM file with the only CAs trusted to sign the provider's certificate. Defaults to the system trust
        /// store.
        oidc_ca: Option<PathBuf> = "", "PEAT_OIDC_CA", "oidc-ca";
        /// How the gateway authenticates to the provider: `client_secret_basic`, `client_secret_post` or
        /// `private_key_jwt`. With `private_key_jwt`, the client secret is a PEM private key and its certificate.
        oidc_client_auth: Option<String> = "", "PEAT_OIDC_CLIENT_AUTH", "oidc-client-auth";
        /// Claim that permanently identifies a user. Defaults to `sub`.
        oidc_subject_claim: Option<String> = "", "PEAT_OIDC_SUBJECT_CLAIM", "oidc-subject-claim";
        /// Authentication context classes to request. Every token must have one of them in `acr`.
        oidc_acr_values: Vec<String> = "", "PEAT_OIDC_ACR_VALUES", "oidc-acr-values";
        /// Authentication methods, such as `mfa`. Every token must have one of them in `amr`.
        oidc_amr_values: Vec<String> = "", "PEAT_OIDC_AMR_VALUES", "oidc-amr-values";
        /// Maximum time in seconds since the user authenticated at the provider. Defaults to no limit.
        oidc_max_age_s: Option<u64> = "", "PEAT_OIDC_MAX_AGE_S", "oidc-max-age-s";
        /// Whether signing out of the gateway also signs the user out of the provider. Defaults to `false`.
        oidc_provider_logout: Option<bool> = "", "PEAT_OIDC_PROVIDER_LOGOUT", "oidc-provider-logout";
    }

    /// Keys that encrypt secrets at rest. Every configured key can decrypt. The cluster records which one
    /// encrypts, and `peat-gateway keys rotate` switches to the one that `provider` specifies.
    Keys in "keys" {
        /// Provider that wraps the data keys: `local` (the key in `PEAT_KEK`), `vault` (Vault or OpenBao),
        /// `aws-kms`, or `plaintext` (no encryption; for experiments only, and never selected automatically).
        /// `auto` selects `aws-kms` if `kms_key_arn` is set, otherwise `vault` if `vault_addr` is set, otherwise
        /// `local`.
        provider: String = "auto", "PEAT_KEY_PROVIDER", "key-provider";
        /// Key-encryption key: 64 hexadecimal digits or 32 bytes in base64. Must be the same on all nodes. If
        /// unset, a single-node cluster generates a key in its data directory and logs a warning, and a node of a
        /// multi-node cluster fails to start.
        kek: Option<Kek> = "", "PEAT_KEK", "kek";
        /// Previous key-encryption keys, one per line. They decrypt older backups, and secrets until all are rewrapped.
        kek_previous: Vec<Kek> = "", "PEAT_KEK_PREVIOUS", "kek-previous";
        /// Also accepts secrets stored in plaintext, for migrating a cluster away from `plaintext`. While this is
        /// enabled, anyone with write access to the disks could inject such secrets.
        accept_plaintext: bool = "false", "PEAT_KEY_ACCEPT_PLAINTEXT", "key-accept-plaintext";
        /// Vault or OpenBao address, `https://host:port`. `http` is for loopback only. Requires the `vault` feature.
        vault_addr: Option<String> = "", "PEAT_VAULT_ADDR", "vault-addr";
        /// Vault token. A token file is reread whenever Vault denies a request, so an agent can replace the token.
        vault_token: Option<Secret> = "", "PEAT_VAULT_TOKEN", "vault-token";
        /// Role to log in with instead of a token: an AppRole role ID if `vault_secret_id` is set, otherwise the
        /// role of this pod's Kubernetes service account.
        vault_role: Option<String> = "", "PEAT_VAULT_ROLE", "vault-role";
        /// AppRole secret ID.
        vault_secret_id: Option<Secret> = "", "PEAT_VAULT_SECRET_ID", "vault-secret-id";
        /// Mount path of the auth method. Defaults to `approle` or `kubernetes`.
        vault_auth_mount: Option<String> = "", "PEAT_VAULT_AUTH_MOUNT", "vault-auth-mount";
        /// File that contains the Kubernetes service account token.
        vault_jwt_file: PathBuf = "/var/run/secrets/kubernetes.io/serviceaccount/token", "PEAT_VAULT_JWT_FILE", "vault-jwt-file";
        /// Vault Enterprise or OpenBao namespace.
        vault_namespace: Option<String> = "", "PEAT_VAULT_NAMESPACE", "vault-namespace";
        /// PEM file with the only CAs trusted to sign Vault's certificate. Defaults to the system trust store.
        vault_ca: Option<PathBuf> = "", "PEAT_VAULT_CA", "vault-ca";
        /// Mount path of the Transit secrets engine.
        vault_mount: String = "transit", "PEAT_VAULT_MOUNT", "vault-mount";
        /// Name of the Transit key, which must have been created with `derived=true`.
        vault_transit_key: String = "peat-gateway", "PEAT_VAULT_TRANSIT_KEY", "vault-transit-key";
        /// Name of the previous Transit key, used to decrypt older secrets until all are rewrapped.
        vault_transit_key_previous: Option<String> = "", "PEAT_VAULT_TRANSIT_KEY_PREVIOUS", "vault-transit-key-previous";
        /// ARN of the AWS KMS key (not of an alias). Credentials and the endpoint come from the same sources as
        /// for the AWS tools. Requires the `aws-kms` feature.
        kms_key_arn: Option<String> = "", "PEAT_KMS_KEY_ARN", "kms-key-arn";
        /// ARN of the previous AWS KMS key, used to decrypt older secrets until all are rewrapped.
        kms_key_arn_previous: Option<String> = "", "PEAT_KMS_KEY_ARN_PREVIOUS", "kms-key-arn-previous";
    }

    /// Cluster membership and consensus. With nothing set, the node runs as a single-node cluster.
    Cluster in "cluster" {
        /// Human-readable node name, as shown by `cluster status`. Defaults to the host name.
        node_name: Option<String> = "", "PEAT_NODE_NAME", "node-name";
        /// Address and port on which this node listens for peer traffic. `[::]` includes IPv4.
        peer_bind: Option<SocketAddr> = "", "PEAT_PEER_BIND", "peer-bind";
        /// `host:port` at which other nodes reach this node. A host name is resolved on every connection attempt.
        /// Defaults to `peer_bind`, which then must not be a wildcard address.
        peer_address: Option<String> = "", "PEAT_PEER_ADDRESS", "peer-address";
        /// Peer addresses of all initial members, including this node. Must be the same on each of them. Once
        /// the data directory belongs to a cluster, this list, `join` and `discover` locate members that have moved.
        initial_peers: Vec<String> = "", "PEAT_INITIAL_PEERS", "initial-peers";
        /// What a node with an empty data directory does. `auto` joins or creates a cluster according to `join`,
        /// `discover` or `initial_peers`, and creates a single-node cluster if none is set. `wait` waits for
        /// `peat-gateway cluster init`, `cluster join`, or `cluster add` on a member.
        bootstrap: String = "auto", "PEAT_BOOTSTRAP", "bootstrap";
        /// Peer addresses (`host:port`) of existing members. A node with an empty data directory sends them a join
        /// request, replicates the log as a learner, and is promoted to voter once it has caught up.
        join: Vec<String> = "", "PEAT_JOIN", "join";
        /// With `join`, keeps the node a learner until `peat-gateway cluster promote` is run.
        join_learner_only: bool = "false", "PEAT_JOIN_LEARNER_ONLY", "join-learner-only";
        /// DNS names (`host:port`) that resolve to all initial members, such as a headless Kubernetes Service. If
        /// they resolve to new nodes, `expect` of those nodes bootstrap a cluster. If they resolve to an existing
        /// cluster, a node with an empty data directory joins it.
        discover: Vec<String> = "", "PEAT_DISCOVER", "discover";
        /// With `discover`, the number of initial members. Must be the same on each of them.
        expect: u64 = "0", "PEAT_EXPECT", "expect";
        /// With `discover`, instead of `expect`: the Kubernetes StatefulSet that this node's pod belongs to.
        /// Membership then follows its replicas, a pod with a new volume replaces its lost member, only voters
        /// report ready, and the leader's pod has the label `peat-gateway/leader`.
        stateful_set: Option<String> = "", "PEAT_STATEFUL_SET", "stateful-set";
        /// With `stateful_set`, the Kubernetes API URL, usually `https://kubernetes.default.svc`. `http` is for
        /// loopback only.
        kubernetes_url: Option<String> = "", "PEAT_KUBERNETES_URL", "kubernetes-url";
        /// With `stateful_set`, the directory that contains the service account's `token`, `ca.crt` and `namespace`.
        kubernetes_account_dir: PathBuf = "/var/run/secrets/kubernetes.io/serviceaccount", "PEAT_KUBERNETES_ACCOUNT_DIR", "kubernetes-account-dir";
        /// Promotes learners only through `peat-gateway cluster promote`. The leader's value applies.
        manual_promotion: bool = "false", "PEAT_MANUAL_PROMOTION", "manual-promotion";
        /// Time in milliseconds for which a learner must lag by fewer than 1000 entries before it is promoted
        /// automatically.
        promote_after_ms: u64 = "10000", "PEAT_PROMOTE_AFTER_MS", "promote-after-ms";
        /// Secret shared by all nodes of a cluster, at least 16 bytes long.
        token: Option<Secret> = "", "PEAT_CLUSTER_TOKEN", "cluster-token";
        /// PEM file with the CA that signs all node certificates. Certificates are optional only if peers
        /// communicate over loopback.
        peer_ca: Option<PathBuf> = "", "PEAT_PEER_CA", "peer-ca";
        /// PEM file with this node's certificate chain.
        peer_cert: Option<PathBuf> = "", "PEAT_PEER_CERT", "peer-cert";
        /// PEM file with the private key for `peer_cert`.
        peer_key: Option<PathBuf> = "", "PEAT_PEER_KEY", "peer-key";
        /// Interval in milliseconds between leader heartbeats.
        heartbeat_ms: u64 = "100", "PEAT_HEARTBEAT_MS", "heartbeat-ms";
        /// Minimum election timeout in milliseconds. Must be at least twice the heartbeat interval.
        election_timeout_ms_min: u64 = "250", "PEAT_ELECTION_TIMEOUT_MS_MIN", "election-timeout-ms-min";
        /// Maximum election timeout in milliseconds. Also the duration of the leader lease.
        election_timeout_ms_max: u64 = "450", "PEAT_ELECTION_TIMEOUT_MS_MAX", "election-timeout-ms-max";
        /// Number of log entries between snapshots.
        snapshot_entries: u64 = "20000", "PEAT_SNAPSHOT_ENTRIES", "snapshot-entries";
        /// Time in milliseconds that this node must run before it agrees to finish an upgrade automatically. Until
        /// an upgrade is finished, nodes can be rolled back to the previous build.
        upgrade_delay_ms: u64 = "86400000", "PEAT_UPGRADE_DELAY_MS", "upgrade-delay-ms";
        /// Number of log entries retained after they are snapshotted, so that a node that was briefly offline can
        /// catch up without a snapshot.
        log_entries_kept: u64 = "20000", "PEAT_LOG_ENTRIES_KEPT", "log-entries-kept";
        /// Maximum number of in-flight client writes on this node, 4 to 16384. When several organizations are
        /// writing, each can use at most three quarters of the limit. Lower values reduce latency; very low
        /// values reduce throughput.
        writes_in_flight_max: u64 = "256", "PEAT_WRITES_IN_FLIGHT_MAX", "writes-in-flight-max";
        /// Maximum number of queued writes per organization on this node. Further writes are rejected with 429.
        writes_waiting_per_org_max: u64 = "1024", "PEAT_WRITES_WAITING_PER_ORG_MAX", "writes-waiting-per-org-max";
        /// Maximum number of queued writes across all organizations on this node. Further writes are rejected with 429.
        writes_waiting_max: u64 = "4096", "PEAT_WRITES_WAITING_MAX", "writes-waiting-max";
        /// Maximum number of unapplied log entries on this node. Above this limit, writes are rejected with 503 and
        /// the node reports not ready.
        apply_lag_entries_max: u64 = "20000", "PEAT_APPLY_LAG_ENTRIES_MAX", "apply-lag-entries-max";
    }

    /// Disk limits and data integrity checks.
    Storage in "storage" {
        /// If a disk sync takes this many milliseconds, the node gives up leadership and reports not ready until
        /// the disk recovers. Keep it well below 5000, so that failover completes within that time.
        disk_stall_ms: u64 = "2000", "PEAT_DISK_STALL_MS", "disk-stall-ms";
        /// If a disk sync takes this many seconds, `/livez` fails so that a supervisor restarts the process. 0
        /// disables this.
        disk_stall_restart_s: u64 = "60", "PEAT_DISK_STALL_RESTART_S", "disk-stall-restart-s";
        /// Minimum free space in MiB. Client writes are rejected while the data directory has less. 0 disables the
        /// free-space check and the ballast.
        disk_free_mib_min: u64 = "512", "PEAT_DISK_FREE_MIB_MIN", "disk-free-mib-min";
        /// Minimum free space as a percentage of the file system. The lower of the two limits applies. 0 disables
        /// both.
        disk_free_percent_min: u64 = "5", "PEAT_DISK_FREE_PERCENT_MIN", "disk-free-percent-min";
        /// Space in MiB reserved by the `ballast` file, capped at half the free-space limit. The file is deleted
        /// when free space falls to a quarter of the limit, so that the log can be written while the node drains.
        ballast_mib: u64 = "32", "PEAT_BALLAST_MIB", "ballast-mib";
        /// Maximum size of the log in MiB. Above it, the node takes a snapshot and purges the log to half this
        /// size, regardless of `cluster.snapshot_entries` and `cluster.log_entries_kept`. While a snapshot is being
        /// sent to a node, the log may exceed the limit by the size of that snapshot. 0 disables the limit.
        log_mib_max: u64 = "256", "PEAT_LOG_MIB_MAX", "log-mib-max";
        /// Interval in seconds between comparisons of the nodes' state hashes. 0 disables them.
        comparison_interval_s: u64 = "10", "PEAT_COMPARISON_INTERVAL_S", "comparison-interval-s";
        /// Interval in seconds between scrubs of all stored data. 0 disables them.
        scrub_interval_s: u64 = "3600", "PEAT_SCRUB_INTERVAL_S", "scrub-interval-s";
        /// Maximum read rate of a scrub, in MiB per second.
        scrub_mib_per_s: u64 = "32", "PEAT_SCRUB_MIB_PER_S", "scrub-mib-per-s";
    }

    /// Mesh observer, which runs on the leader.
    Mesh in "mesh" {
        /// UDP address on which formations listen. Must be the same on all nodes. The first formation uses this
        /// port, and later formations use the following ports. A formation's port (`mesh_port`) never changes.
        /// Port 0 picks a port per formation at every startup. Both `0.0.0.0` and `[::]` mean all IPv4 and IPv6
        /// addresses.
        bind: SocketAddr = "0.0.0.0:11204", "PEAT_MESH_BIND", "mesh-bind";
        /// Gives a new formation a free port if its own is in use. The formation keeps that port. Must be the same
        /// on all nodes. Defaults to true, unless `bind`, `advertise` or `service_ports` is set.
        port_fallback: Option<bool> = "", "PEAT_MESH_PORT_FALLBACK", "mesh-port-fallback";
        /// Comma-separated hosts or `host:port` addresses at which devices reach the gateway. A port applies to the
        /// first formation; the other formations' ports follow it at the same offsets as they do locally. Defaults
        /// to the address of `bind` or of the network interfaces, and in a cluster to the hosts of the members.
        advertise: Vec<String> = "", "PEAT_MESH_ADVERTISE", "mesh-advertise";
        /// UDP port for all formations that are created with `shared_port`, on the IP address of `bind`. Must be
        /// the same on all nodes, and must not be among the 4,096 ports that start at the port of `bind`.
        shared_port: Option<u16> = "", "PEAT_MESH_SHARED_PORT", "mesh-shared-port";
        /// Comma-separated hosts or `host:port` addresses at which devices reach `shared_port`. Defaults to the
        /// hosts of `advertise`.
        shared_advertise: Vec<String> = "", "PEAT_MESH_SHARED_ADVERTISE", "mesh-shared-advertise";
        /// Number of UDP ports, starting at the port of `bind`, that the Kubernetes Service, load balancer or
        /// firewall exposes to devices. Must be the same on all nodes. A formation with a later port still runs,
        /// but is reported as `port_not_exposed`. 0 means that all ports are exposed.
        service_ports: u64 = "0", "PEAT_MESH_SERVICE_PORTS", "mesh-service-ports";
        /// The gateway's node name in every mesh, from which its endpoint ID is derived. Must be the same on all
        /// nodes.
        node_name: String = "peat-gateway", "PEAT_MESH_NODE_NAME", "mesh-node-name";
        /// Memory in MiB, at least 16, that all formations share for cached documents, sync state and queued
        /// changes. The rest of the process needs 300 to 750 MiB more. Defaults to a quarter of the cgroup's memory
        /// limit. Without a limit, defaults to a quarter of physical memory, up to 512.
        memory_budget_mib: Option<u64> = "", "PEAT_MESH_MEMORY_BUDGET_MIB", "mesh-memory-budget-mib";
    }

    /// Delivery to sinks, which runs on the leader.
    Cdc in "cdc" {
        /// Parent directory of the file sinks' directories. Defaults to `sinks` in the data directory, which only the
        /// node's user can read.
        file_sink_dir: Option<PathBuf> = "", "PEAT_FILE_SINK_DIR", "file-sink-dir";
        /// Comma-separated Kafka brokers, such as `host:9092`, for sinks that specify none. Requires the `kafka`
        /// feature.
        kafka_brokers: Option<String> = "", "PEAT_CDC_KAFKA_BROKERS", "cdc-kafka-brokers";
        /// NATS server, such as `nats://host:4222`, for sinks that specify none, or a comma-separated list of
        /// servers in one cluster. Requires the `nats` feature.
        nats_url: Option<String> = "", "PEAT_CDC_NATS_URL", "cdc-nats-url";
        /// Number of replicas, 1 to 5, for JetStream streams that the gateway creates. Existing streams are never
        /// changed.
        nats_stream_replicas: u64 = "1", "PEAT_CDC_NATS_STREAM_REPLICAS", "cdc-nats-stream-replicas";
        /// Allows webhooks to loopback, link-local and private addresses.
        webhook_allow_private: bool = "false", "PEAT_WEBHOOK_ALLOW_PRIVATE", "webhook-allow-private";
        /// Proxy for webhooks, and for sinks' buckets and token endpoints, such as `http://proxy:3128`.
        /// Hosts listed in `NO_PROXY` bypass it. The proxy
        /// resolves endpoint host names, so it also controls which networks they can reach.
        webhook_proxy: Option<Secret> = "", "PEAT_WEBHOOK_PROXY", "webhook-proxy";
    }

    /// Control-plane commands over NATS, which the leader consumes. Must be the same on all nodes.
    Ingress in "ingress" {
        /// NATS server with JetStream, such as `nats://host:4222`, or a comma-separated list of servers in one
        /// cluster. Enables the ingress: anyone who may publish to an organization's subjects acts with `role`.
        /// Append `?domain=hub` for a JetStream domain, and `max_bytes=1073741824` if the account requires a limit on
        /// the stream. Requires the `nats` feature.
        nats_url: Option<String> = "", "PEAT_INGRESS_NATS_URL", "ingress-nats-url";
        /// The role that a command has in its subject's organization: `enrollment-officer`, `org-operator` or
        /// `org-admin`. Only `org-admin` allows `formations.destroy` and `idp.claims.refresh`.
        role: String = "org-operator", "PEAT_INGRESS_ROLE", "ingress-role";
        /// The JetStream stream that stores commands. The gateway creates it and maintains its subjects.
        stream_name: String = "peat-gw-ctl", "PEAT_INGRESS_STREAM_NAME", "ingress-stream-name";
        /// Number of replicas, 1 to 5, if the stream has to be created.
        stream_replicas: u64 = "1", "PEAT_INGRESS_STREAM_REPLICAS", "ingress-stream-replicas";
        /// Prefix of the durable consumers, which are named `PREFIX-ORG`.
        consumer_prefix: String = "peat-gw", "PEAT_INGRESS_CONSUMER_PREFIX", "ingress-consumer-prefix";
        /// Number of attempts, 1 to 100, after which a failing command becomes a dead letter.
        max_deliver: u64 = "5", "PEAT_INGRESS_MAX_DELIVER", "ingress-max-deliver";
        /// Time in seconds, 1 to 3600, after which NATS redelivers a command that wasn't acknowledged.
        ack_wait_secs: u64 = "30", "PEAT_INGRESS_ACK_WAIT_SECS", "ingress-ack-wait-secs";
        /// User name for the NATS server.
        nats_user: Option<String> = "", "PEAT_INGRESS_NATS_USER", "ingress-nats-user";
        /// Password of `nats_user`.
        nats_password: Option<Secret> = "", "PEAT_INGRESS_NATS_PASSWORD", "ingress-nats-password";
        /// Authentication token for the NATS server.
        nats_token: Option<Secret> = "", "PEAT_INGRESS_NATS_TOKEN", "ingress-nats-token";
        /// Path of a NATS `.creds` file. Like the following files, it is read for every new connection.
        nats_creds: Option<PathBuf> = "", "PEAT_INGRESS_NATS_CREDS", "ingress-nats-creds";
        /// PEM file with the only CAs that are trusted to sign the server's certificate. Makes TLS mandatory.
        nats_ca: Option<PathBuf> = "", "PEAT_INGRESS_NATS_CA", "ingress-nats-ca";
        /// PEM file with the client certificate and its chain. Makes TLS mandatory.
        nats_cert: Option<PathBuf> = "", "PEAT_INGRESS_NATS_CERT", "ingress-nats-cert";
        /// PEM file with the private key of `nats_cert`.
        nats_key: Option<PathBuf> = "", "PEAT_INGRESS_NATS_KEY", "ingress-nats-key";
    }

    /// Scheduled snapshots.
    Backup in "backup" {
        /// Where this node saves a snapshot of the full state every `interval_s`: a directory outside the data
        /// directory, or `s3://BUCKET/PREFIX`, optionally with `?region=REGION&endpoint=URL&sse=KIND&kms_key_id=KEY`.
        /// Snapshots in a bucket are encrypted. If unset, no snapshots are saved. Nodes can share a location: each node retains and deletes only
        /// its own snapshots.
        dir: Option<PathBuf> = "", "PEAT_BACKUP_DIR", "backup-dir";
        /// Requires a directory in `dir` to be on a file system other than those of the data and of `/`. While it isn't, its disk
        /// counts as not mounted: backups fail, and an empty node creates no cluster.
        separate_disk: bool = "false", "PEAT_BACKUP_SEPARATE_DISK", "backup-separate-disk";
        /// The file `recovery-key` that `prepare` writes. The node then saves its configuration file, the files that it
        /// names and its keys beside the snapshots, so that only the recovery file can open them.
        recovery_key: Option<PathBuf> = "", "PEAT_BACKUP_RECOVERY_KEY", "backup-recovery-key";
        /// Interval in seconds between snapshots.
        interval_s: u64 = "3600", "PEAT_BACKUP_INTERVAL_S", "backup-interval-s";
        /// Number of snapshots to retain. The oldest is deleted only after a newer one has been read back and verified.
        /// Snapshots that are ahead of a rolled-back node are kept in addition.
        keep: u64 = "24", "PEAT_BACKUP_KEEP", "backup-keep";
    }

    /// Logging to stderr.
    Log in "log" {
        /// Filter by level (`error`, `warn`, `info`, `debug`, `trace`, `off`) and module, such as `info` or
        /// `info,peat_gateway::mesh=debug`. The default suppresses messages that the consensus library logs many
        /// times per second while a node is unreachable.
        filter: String = "info,openraft=error", "PEAT_LOG", "log";
        /// Log format: `text` for human-readable output, or `json` (one object per line) for log collectors.
        format: String = "text", "PEAT_LOG_FORMAT", "log-format";
    }
}
