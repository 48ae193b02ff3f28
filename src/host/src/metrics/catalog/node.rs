//! Metrics of a node's process, API, consensus, storage and credentials.

use super::ALL;

const LINUX: &str = "All, on Linux";
const BACKUPS: &str = "Nodes with a backup directory";
const FILES: &str = "Nodes that read certificates or tokens from files";
const PROVIDER: &str = "Nodes that use Vault or AWS KMS";
const PROVIDER_USED: &str = "Nodes that have sent a request to Vault or AWS KMS";
const CRLS: &str = "All, for providers that check CRLs";

catalog! { NODE:
    "Process" {
        BUILD_INFO = GAUGE "peat_build_info" [version, revision, features] ALL,
            "Always 1. The labels are the binary's version, Git commit and optional features.";
        PROCESS_CPU = COUNTER "process_cpu_seconds_total" [] LINUX,
            "User and system CPU time.";
        PROCESS_RESIDENT_MEMORY = GAUGE "process_resident_memory_bytes" [] LINUX,
            "Resident memory size.";
        PROCESS_VIRTUAL_MEMORY = GAUGE "process_virtual_memory_bytes" [] LINUX,
            "Virtual memory size.";
        PROCESS_THREADS = GAUGE "process_threads" [] LINUX,
            "Number of threads.";
        PROCESS_OPEN_FDS = GAUGE "process_open_fds" [] LINUX,
            "Number of open file descriptors.";
        PROCESS_MAX_FDS = GAUGE "process_max_fds" [] ALL,
            "Maximum number of open file descriptors.";
        PROCESS_START_TIME = GAUGE "process_start_time_seconds" [] LINUX,
            "Unix time at which the process started.";
        FIPS_MODE = GAUGE "peat_fips_mode" [] ALL,
            "1 if the node runs the FIPS build, which starts only in FIPS mode, and 0 otherwise.";
    }
    "HTTP API" {
        HTTP_REQUESTS = COUNTER "peat_http_requests_total" [route, method, status] "All, after the first request",
            "HTTP requests handled. The route is a path template, or unknown.";
        HTTP_REQUEST_DURATION = HISTOGRAM "peat_http_request_duration_seconds" [route, method]
            "All, after the first request",
            "Time from receiving the request headers to sending the response headers.";
        WRITES_UNDER_WAY = GAUGE "peat_writes_under_way" [] ALL,
            "In-flight client writes on this node.";
        WRITES_WAITING = GAUGE "peat_writes_waiting" [] ALL,
            "Queued client writes waiting to be proposed.";
        WRITES_REFUSED = COUNTER "peat_writes_refused_total" [reason] ALL,
            "Client writes rejected before being proposed, by reason: the organization's queue is full (share), \
             the node's queue is full (full), or too many log entries are unapplied (lag).";
    }
    "Cluster" {
        CLUSTER_IS_LEADER = GAUGE "peat_cluster_is_leader" [] ALL,
            "1 if this node considers itself the leader. A leader that has lost its quorum is not ready.";
        CLUSTER_IS_READY = GAUGE "peat_cluster_is_ready" [] ALL,
            "1 if this node is ready to serve, which requires recent contact with a leader.";
        CLUSTER_TERM = GAUGE "peat_cluster_term" [] ALL,
            "Raft term of this node.";
        CLUSTER_APPLIED_INDEX = GAUGE "peat_cluster_applied_index" [] ALL,
            "Log index applied on this node.";
        CLUSTER_LAST_LOG_INDEX = GAUGE "peat_cluster_last_log_index" [] ALL,
            "Last log index on this node.";
        CLUSTER_VERSION = GAUGE "peat_cluster_version" [] ALL,
            "Cluster version, which determines the commands in use.";
        ALARM = GAUGE "peat_alarm" [code] ALL,
            "1 while the alarm is active on this node.";
        CLOCK_OFFSET = GAUGE "peat_clock_offset_seconds" [] ALL,
            "Offset of this node's clock from the median of the voters' clocks; positive if it is ahead.";
        KUBERNETES_FAILING = GAUGE "peat_kubernetes_failing" [duty] "Nodes that follow a StatefulSet",
            "1 while a Kubernetes reconciliation task is failing; /health reports the reason.";
        ROLLOUT_WAITING = GAUGE "peat_rollout_waiting" [] "Nodes that follow a StatefulSet",
            "1 while a rollout is waiting for a pod that is down or failing; /health reports the reason.";
    }
    "Storage" {
        STORAGE_FREE = GAUGE "peat_storage_free_bytes" [] ALL,
            "Free space in the data directory's file system.";
        STORAGE_TOTAL = GAUGE "peat_storage_total_bytes" [] ALL,
            "Size of the data directory's file system.";
        STORAGE_LOG = GAUGE "peat_storage_log_bytes" [] ALL,
            "Size of the Raft log's entries.";
        STORAGE_SYNC = HISTOGRAM "peat_storage_sync_seconds" [] ALL,
            "Duration of syncs of the write-ahead log to disk.";
        STORAGE_SYNC_UNDER_WAY = GAUGE "peat_storage_sync_under_way_seconds" [] ALL,
            "Elapsed time of the in-flight disk sync.";
        STORAGE_STALLED = GAUGE "peat_storage_stalled" [] ALL,
            "1 while a disk sync is stalled.";
        CONSISTENCY_COMPARISONS = COUNTER "peat_consistency_comparisons_total" [] ALL,
            "State comparisons with other nodes that matched.";
        CONSISTENCY_COMPARED_INDEX = GAUGE "peat_consistency_compared_index" [] ALL,
            "Latest log index at which a state comparison matched.";
        SCRUB_PASSES = COUNTER "peat_scrub_passes_total" [] ALL,
            "Scrub passes over all stored data that found no errors.";
        SCRUB_FAILURES = COUNTER "peat_scrub_failures_total" [] ALL,
            "Scrub passes that found corruption or failed to read data.";
        SCRUB_ROWS = COUNTER "peat_scrub_rows_total" [] ALL,
            "Rows read by scrub passes.";
        SCRUB_BYTES = COUNTER "peat_scrub_bytes_total" [] ALL,
            "Bytes read by scrub passes.";
        SCRUB_DURATION = GAUGE "peat_scrub_duration_seconds" [] ALL,
            "Duration of the last scrub.";
    }
    "Backups" {
        SNAPSHOT_INTERVAL = GAUGE "peat_snapshot_interval_seconds" [] ALL,
            "Interval between this node's scheduled snapshots; 0 if it saves none.";
        SNAPSHOT_LAST_SUCCESS = GAUGE "peat_snapshot_last_success_timestamp_seconds" [] BACKUPS,
            "Unix time at which this node last saved a snapshot; 0 before the first.";
        SNAPSHOT_LAST_DURATION = GAUGE "peat_snapshot_last_duration_seconds" [] BACKUPS,
            "Time taken to write and read back the last snapshot.";
        SNAPSHOT_LAST_BYTES = GAUGE "peat_snapshot_last_bytes" [] BACKUPS,
            "Size of the last snapshot.";
        SNAPSHOT_SAVED = COUNTER "peat_snapshot_saved_total" [] BACKUPS,
            "Snapshots that this node saved to its backup directory or bucket.";
        SNAPSHOT_FAILURES = COUNTER "peat_snapshot_failures_total" [] BACKUPS,
            "Snapshots that this node could not save.";
    }
    "Tokens and certificates" {
        SCRAPE_TOKEN_EXPIRY = GAUGE "peat_scrape_token_expiry_timestamp_seconds" []
            "All, if the scrape presents a token that expires",
            "Unix time from which this scrape's token is rejected: when it expires, when the overlap after its \
             rotation ends, or when it is suspended because its creator has not signed in.";
        TOKEN_EXPIRY = GAUGE "peat_token_expiry_timestamp_seconds" [org, kind, name] "All, once a token exists",
            "Unix time at which a token expires, for the 500 unexpired tokens that expire first. The kind is api, \
             or scim with the provider's ID as the name.";
        TOKENS_EXPIRING = GAUGE "peat_tokens_expiring" [] ALL,
            "API and SCIM tokens that expire within 14 days.";
        PEER_CERTIFICATE_EXPIRY = GAUGE "peat_peer_certificate_expiry_timestamp_seconds" [] ALL,
            "Unix time at which this node's current peer certificate expires; 0 if there is none.";
        PEER_CA_EXPIRY = GAUGE "peat_peer_ca_expiry_timestamp_seconds" [] ALL,
            "Unix time at which the first certificate in this node's peer CA bundle expires; 0 if there is none.";
        API_CERTIFICATE_EXPIRY = GAUGE "peat_api_certificate_expiry_timestamp_seconds" [] ALL,
            "Unix time at which the HTTP API's current certificate expires; 0 if there is none.";
        CERTIFICATES_EXPIRING = GAUGE "peat_certificates_expiring" [] ALL,
            "Valid device certificates of all formations that expire within 7 days.";
        FILE_RELOADS = COUNTER "peat_file_reloads_total" [what, result] FILES,
            "Changes to certificate or token files, by result: done or refused.";
        FILE_REFUSED = GAUGE "peat_file_refused" [what] FILES,
            "1 while a file is unusable and its previous version is still in use: peer_certificates, \
             api_certificate, admin_token or cluster_token.";
        CRL_OK = GAUGE "peat_crl_ok" [org, idp, crl] CRLS,
            "0 while a CRL that this node needs is missing or out of date, and no other current CRL replaces it.";
        CRLS_FAILING = GAUGE "peat_crls_failing" [] ALL,
            "CRLs that this node needs and that are missing or out of date.";
        CRL_NEXT_UPDATE = GAUGE "peat_crl_next_update_timestamp_seconds" [org, idp, crl] CRLS,
            "A CRL's nextUpdate; 0 if it is missing.";
        CRL_ENTRIES = GAUGE "peat_crl_entries" [org, idp, crl] CRLS,
            "Number of revoked certificates in a CRL.";
        CRL_DISK = GAUGE "peat_crl_disk_bytes" [] ALL,
            "Disk space used by the indexes of CRLs.";
    }
    "Identity providers" {
        IDP_UP = GAUGE "peat_idp_up" [org, idp] "All, for each OpenID Connect or SAML provider that was probed",
            "0 while this node can't reach or trust the provider.";
        IDPS_FAILING = GAUGE "peat_idps_failing" [] ALL,
            "Identity providers that this node can't reach or trust.";
    }
    "Key providers" {
        KEY_PROVIDER_AVAILABLE = GAUGE "peat_key_provider_available" [key] PROVIDER,
            "1 if the key provider is available, else 0.";
        KEY_PROVIDER_REQUESTS = COUNTER "peat_key_provider_requests_total" [key, operation, result] PROVIDER_USED,
            "Requests to key providers, by result: done, refused, unavailable or denied.";
        KEY_PROVIDER_REQUEST_DURATION = HISTOGRAM "peat_key_provider_request_duration_seconds" [key] PROVIDER_USED,
            "Duration of requests to key providers.";
        KEY_PROVIDER_DATA_KEYS = GAUGE "peat_key_provider_data_keys" [] ALL,
            "Number of cached data keys.";
        KEY_PROVIDER_DATA_KEYS_USED = COUNTER "peat_key_provider_data_keys_used_total" [] ALL,
            "Data key cache hits.";
    }
}
