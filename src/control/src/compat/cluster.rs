//! Cluster operations.

use std::collections::BTreeMap;

use peat_gateway_api_types::{JobKind, JobView, Vitals};
use peat_gateway_cluster::{
    MembershipChanged, MembershipCommand, NodeHealth, NodeStatus, VersionRaised,
};
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::UpdateSettings;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::record::{ClusterSettings, KeyRewrap};

use crate::backups::restored::Restored;
use crate::cluster::status::ClusterStatus;
use crate::cluster::vitals::Survey;
use crate::keys::KeysStatus;
use crate::{Call, Error, Reply, Service, SnapshotSource};
use peat_gateway_backup::BackupStatus;

delegate! {
    async:
    jobs(call: &Call, owner: Option<&str>) -> Result<Reply<Vec<JobView>>, Error> = jobs.list;
    job(call: &Call, id: &str) -> Result<Reply<JobView>, Error> = jobs.get;
    start_job(call: &Call, kind: JobKind, owner: Option<&str>)
        -> Result<Reply<JobView>, Error> = jobs.start;
    cancel_job(call: &Call, id: &str) -> Result<Reply<JobView>, Error> = jobs.cancel;
    run_jobs(work: &LeaderWork) -> () = jobs.run;
    keys(call: &Call) -> Result<Reply<KeysStatus>, Error> = keys.status;
    keys_in_use(call: &Call) -> Result<Reply<BTreeMap<String, u64>>, Error> = keys.usage;
    rotate_keys(call: &Call, rows_per_second: u32) -> Result<Reply<KeyRewrap>, Error> = keys.rotate;
    rewrap_keys(call: &Call, rows_per_second: u32) -> Result<Reply<KeyRewrap>, Error> = keys.rewrap;
    change_members(call: &Call, order: MembershipCommand, expected: Option<u64>)
        -> Result<Reply<MembershipChanged>, Error> = members.change;
    found_cluster(call: &Call) -> Result<Reply<()>, Error> = members.bootstrap;
    join_cluster(call: &Call, addresses: &[String]) -> Result<Reply<()>, Error> = members.join;
    restored(call: &Call) -> Result<Option<Restored>, Error> = restore.get;
    release_restored(call: &Call) -> Result<Reply<()>, Error> = restore.release;
    settings(call: &Call) -> Result<Reply<ClusterSettings>, Error> = settings.get;
    update_settings(call: &Call, changes: UpdateSettings)
        -> Result<Reply<ClusterSettings>, Error> = settings.update;
    save_snapshot(call: &Call) -> Result<Reply<SnapshotSource>, Error> = snapshots.export;
    cluster_status(call: &Call) -> Result<Reply<ClusterStatus>, Error> = status.cluster;
    finish_upgrade(call: &Call, without: Vec<NodeId>)
        -> Result<Reply<VersionRaised>, Error> = upgrades.finish;
    vitals(call: &Call) -> Result<Survey<Vitals>, Error> = nodes.vitals;
    backups(call: &Call) -> Result<Survey<Option<BackupStatus>>, Error> = nodes.backups;
    back_up_now(call: &Call) -> Result<Survey<Option<BackupStatus>>, Error> = nodes.start_backup;
}

delegate! {
    job_of_redrive(org: &str, letters: &Reply<u64>) -> Option<String> = jobs.redrive_job_id;
    key_problems() -> Vec<String> = keys.problems;
    local_status() -> NodeStatus = status.local;
    cluster_version() -> u16 = status.cluster_version;
    applied_index() -> u64 = status.applied_index;
    node_health() -> NodeHealth = status.health;
    own_cluster_id() -> Option<[u8; 16]> = status.cluster_id;
}
