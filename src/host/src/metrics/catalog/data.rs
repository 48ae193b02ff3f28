//! Metrics of the data path: meshes, history, sinks and commands over NATS.

use super::ALL;

const OBSERVER: &str = "All; changes only on the leader";
const FORMATIONS: &str = "All, for each active formation";
const STORING: &str = "All, for each active formation with documents";
const MEASURED: &str = "All, once the organization is measured";
pub(super) const SINKS: &str = "All, for each sink";
const POPULATED: &str = "All, for each active formation that has devices";
const WORKER: &str = "The leader, for each sink that it delivers to";
const INGRESS: &str = "Nodes with the ingress enabled";

catalog! { DATA:
    "Completeness" {
        MESH_COMPLETENESS = GAUGE "peat_mesh_completeness" [status] ALL,
            "Active formations by completeness status.";
        FORMATION_COMPLETENESS = GAUGE "peat_formation_completeness" [org, formation, status] FORMATIONS,
            "1 for the completeness status that a formation has.";
        FORMATION_GAPS = GAUGE "peat_formation_gaps" [org, formation, reason] "All, while a formation has gaps",
            "Documents and devices whose content is missing from a formation, by reason.";
    }
    "Presence" {
        DEVICES = GAUGE "peat_devices" [state] ALL,
            "Devices of all active formations, by state: connected, disconnected, silent, muted, retired, never_seen or not_enrolled.";
        FORMATION_DEVICES = GAUGE "peat_formation_devices" [org, formation, state] POPULATED,
            "Devices of a formation, by state. A silent device that is muted counts only as muted.";
        FORMATIONS_LOST = GAUGE "peat_formations_lost" [] ALL,
            "Active formations that have lost all their devices.";
        FORMATION_LOST = GAUGE "peat_formation_lost" [org, formation] POPULATED,
            "1 while no device of a formation is connected, unless intervals, muting or retirement explain that.";
    }
    "Early warnings" {
        QUOTAS_NEAR_LIMIT = GAUGE "peat_quotas_near_limit" [quota] ALL,
            "Organizations and formations that use at least 80 % of a quota, or half of the journal's for undelivered events.";
        QUOTA_USED_PERCENT = GAUGE "peat_quota_used_percent" [org, formation, quota] "All, while a quota is near its limit",
            "How much of a quota is used. The formation is empty for a quota of the whole organization.";
        DISK_FULL_IN_SECONDS = GAUGE "peat_disk_full_in_seconds" [] ALL,
            "Time until the node's disk is full at the current rate; -1 unless that is within a week.";
        NOTIFIERS_FAILING = GAUGE "peat_notifiers_failing" [] ALL,
            "Notifiers whose last attempt failed.";
        PROBLEMS = GAUGE "peat_problems" [kind] ALL,
            "Entries of `peat-gateway problems` by kind: those of the cluster and all organizations, and this node's own.";
    }
    "Meshes" {
        MESH_FORMATIONS = GAUGE "peat_mesh_formations" [] OBSERVER,
            "Formations being observed.";
        MESH_LINKS = GAUGE "peat_mesh_links" [] OBSERVER,
            "Open connections to devices.";
        MESH_LINKS_UNANSWERED = COUNTER "peat_mesh_links_unanswered_total" [] OBSERVER,
            "Connections that were closed and reopened because the device did not respond.";
        MESH_NODES_REFUSED = GAUGE "peat_mesh_nodes_refused" [] OBSERVER,
            "Reachable devices that the gateway cannot connect to. See the log or /health for the reason.";
        MESH_DOCUMENTS_BEHIND = GAUGE "peat_mesh_documents_behind" [] OBSERVER,
            "Documents that devices have announced and the cluster does not have yet.";
        MESH_DOCUMENTS_UNANSWERED = COUNTER "peat_mesh_documents_unanswered_total" [] OBSERVER,
            "Times a document was put on hold because it was over a quota, too large, or corrupt.";
        MESH_FRAMES = COUNTER "peat_mesh_frames_total" [] OBSERVER,
            "Frames received from devices.";
        MESH_FRAMES_IGNORED = COUNTER "peat_mesh_frames_ignored_total" [] OBSERVER,
            "Received frames of types that the observer ignores.";
        MESH_FRAMES_MALFORMED = COUNTER "peat_mesh_frames_malformed_total" [] OBSERVER,
            "Received frames with a malformed payload.";
        MESH_ANSWERS = COUNTER "peat_mesh_answers_total" [] OBSERVER,
            "Sync replies generated for devices.";
        MESH_CHANGES_OBSERVED = COUNTER "peat_mesh_changes_observed_total" [] OBSERVER,
            "Changes, snapshots and tombstones that were new to the observer.";
        MESH_CHANGES_JOURNALLED = COUNTER "peat_mesh_changes_journalled_total" [] OBSERVER,
            "Observed events that the cluster journaled.";
        MESH_CHANGES_KNOWN = COUNTER "peat_mesh_changes_known_total" [] OBSERVER,
            "Observed events that the cluster already had.";
        MESH_SNAPSHOTS_KNOWN = COUNTER "peat_mesh_snapshots_known_total" [] OBSERVER,
            "Received document snapshots that were skipped because their heads were already known.";
        MESH_JOURNAL_WAITS = COUNTER "peat_mesh_journal_waits_total" [] OBSERVER,
            "Times a batch had to wait because the journal was full or the cluster had no leader.";
        MESH_RESTARTS = COUNTER "peat_mesh_restarts_total" [] OBSERVER,
            "Times an organization's observer restarted because the outcome of a proposal was unknown.";
        MESH_MEMORY_BUDGET = GAUGE "peat_mesh_memory_budget_bytes" [] ALL,
            "Memory that all formations on this node share.";
        MESH_MEMORY_USED = GAUGE "peat_mesh_memory_used_bytes" [kind] OBSERVER,
            "Estimated use of the memory budget, by kind: replicas, sync_state, buffers, frames, events or deliveries.";
        MESH_REPLICA_LOADS = COUNTER "peat_mesh_replica_loads_total" [] OBSERVER,
            "Stored documents that were loaded because they were not cached.";
        MESH_REPLICA_EVICTIONS = COUNTER "peat_mesh_replica_evictions_total" [] OBSERVER,
            "Cached documents that were evicted to stay within the memory budget.";
    }
    "Documents" {
        DOCUMENTS_LIVE = GAUGE "peat_documents_live" [org, formation] STORING,
            "Documents that aren't deleted.";
        DOCUMENTS_QUOTA = GAUGE "peat_documents_quota" [org, formation] STORING,
            "Maximum number of live documents. Further ones stay in the mesh.";
        FORMATIONS_NEAR_QUOTA = GAUGE "peat_formations_near_document_quota" [] "All",
            "Active formations that use at least 80 % of their document quota.";
        DOCUMENTS_DIVERGED = GAUGE "peat_documents_diverged" [org, formation] STORING,
            "Documents of which devices hold conflicting versions.";
    }
    "History" {
        HISTORY_BYTES = GAUGE "peat_history_bytes" [org] MEASURED,
            "Size of an organization's documents, their history and their indexes, before compression.";
        HISTORY_OVER_LIMIT = GAUGE "peat_history_over_limit" [org] MEASURED,
            "1 while an organization exceeds its history size limit and no more history can be trimmed.";
    }
    "Sinks" {
        SINK_INFO = GAUGE "peat_sink_info" [org, sink, name, type] SINKS,
            "Always 1. Maps a sink's ID to its name and type. The name of an unnamed sink is its ID.";
        SINK_STATE = GAUGE "peat_sink_state" [org, sink, state] SINKS,
            "1 for the state that a sink is in: running, refusing, waiting, paused, suspended or off.";
        SINKS_BY_STATE = GAUGE "peat_sinks" [state] ALL,
            "Sinks of all organizations, by state.";
        SINK_BEHIND_EVENTS = GAUGE "peat_sink_behind_events" [org, sink] SINKS,
            "Events that a sink has not acknowledged.";
        SINK_DEAD_LETTERS = GAUGE "peat_sink_dead_letters" [org, sink] SINKS,
            "Dead letters of a sink: rejected events, and the events that they block.";
        SINK_DEAD_LETTERS_ALL = GAUGE "peat_sink_dead_letters_all" [] ALL,
            "Dead letters of all sinks.";
        CDC_LAG_SECONDS = GAUGE "peat_cdc_lag_seconds" [org, sink] WORKER,
            "Age of the oldest unacknowledged event.";
        CDC_LAG_MAX = GAUGE "peat_cdc_lag_max_seconds" [] "All; 0 on followers",
            "Age of the oldest unacknowledged event of any sink that this node delivers to.";
        CDC_LAG_EVENTS = GAUGE "peat_cdc_lag_events" [org, sink] WORKER,
            "Number of journal events that the sink hasn't acknowledged, including those it filters out.";
        CDC_CURSOR = GAUGE "peat_cdc_cursor" [org, sink] WORKER,
            "The sink's watermark, as last submitted for commit.";
        CDC_IN_FLIGHT = GAUGE "peat_cdc_in_flight" [org, sink] WORKER,
            "Number of events in flight to the sink.";
        CDC_DELIVERY = HISTOGRAM "peat_cdc_delivery_seconds" [org, sink] WORKER,
            "Time from when an event enters the log until the sink acknowledges it.";
        CDC_ATTEMPTS = COUNTER "peat_cdc_attempts_total" [org, sink, result] "The leader, after a delivery attempt",
            "Delivery attempts, by result: delivered, transient, rejected, down or gone.";
        CDC_DELIVERED = COUNTER "peat_cdc_delivered_total" [org, sink] WORKER,
            "Events acknowledged by the sink.";
        CDC_DUPLICATES = COUNTER "peat_cdc_duplicates_total" [org, sink] WORKER,
            "Events that the sink recognized as duplicates.";
        CDC_RETRIES = COUNTER "peat_cdc_retries_total" [org, sink] WORKER,
            "Failed delivery attempts.";
        SINK_DESTINATION = GAUGE "peat_sink_destination_info" [org, sink, kind] SINKS,
            "Always 1. Maps a sink's ID to the kind of its destination, which tells s3 from file.";
    }
    "Commands over NATS" {
        INGRESS_UP = GAUGE "peat_ingress_up" [] INGRESS,
            "1 while the leader is consuming commands from NATS.";
        INGRESS_DEGRADED = GAUGE "peat_ingress_degraded" [org] INGRESS,
            "1 while an organization's commands are late or can't be consumed.";
        INGRESS_DEAD_LETTERS = GAUGE "peat_ingress_dead_letters" [org] INGRESS,
            "Stored commands that failed permanently.";
        INGRESS_DEAD_LETTERS_ALL = GAUGE "peat_ingress_dead_letters_all" [] "All; 0 without the ingress",
            "Stored commands of all organizations that failed permanently.";
        INGRESS_PENDING = GAUGE "peat_ingress_pending" [org] "The leader, while it consumes commands",
            "Commands that wait in the stream.";
        INGRESS_COMMANDS = COUNTER "peat_ingress_commands_total" [command, status]
            "Nodes that have published a result",
            "Results that this node published as the leader.";
    }
}
