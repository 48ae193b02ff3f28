//! Tests scheduled snapshots against a real node's state and real files.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cluster::config::Timing;
use peat_gateway_cluster::{
    ClusterConfig, Consistency, Handle, Leadership, Node, WriteLimits, backup,
};
use tokio_util::sync::CancellationToken;

use super::WriteSnapshot;
use super::error::SaveError;
use super::retention::Retention;
use super::save::{Job, newest};
use peat_gateway_cluster::SpaceLevels;

/// Starts a single-node cluster that has state to save.
async fn node(folder: &Path) -> Node {
    peat_gateway_crypto::tls::install_provider();
    let node = Node::start(ClusterConfig {
        data_dir: folder.join("data"),
        name: "one".into(),
        peer_bind: None,
        peer_address: String::new(),
        http_address: "http://127.0.0.1:1".into(),
        initial_peers: Vec::new(),
        cluster_token: String::new(),
        peer_tls: None,
        membership: peat_gateway_cluster::MembershipConfig::default(),
        timing: Timing::default(),
        writes: WriteLimits::default(),
    })
    .await
    .unwrap();
    let handle = node.handle();
    let mut leadership = handle.leadership();
    let leads = leadership.wait_for(|part| matches!(part, Leadership::Leader { .. }));
    tokio::time::timeout(Duration::from_secs(30), leads).await.unwrap().unwrap();
    node
}

/// Returns the retention of a process that started at `startup_index`.
fn retention(folder: &Path, startup_index: u64) -> Arc<Retention> {
    Arc::new(Retention::new(&folder.join("backups"), &folder.join("data"), startup_index))
}

fn job(handle: &Handle, folder: &Path, keep: usize) -> Job {
    let view = handle.local_view();
    let index = view.applied_index();
    let writer = handle.clone();
    let write: WriteSnapshot = Box::new(move |to| writer.write_snapshot(&view, to));
    Job {
        settings: None,
        directory: folder.join("backups"),
        data_dir: folder.join("data"),
        cluster_id: handle.cluster_id().unwrap(),
        node_id: handle.node_id(),
        index,
        keep,
        levels: SpaceLevels::default(),
        retention: retention(folder, index),
        stop: CancellationToken::new(),
        write,
    }
}

fn names(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder.join("backups")).unwrap();
    let mut names: Vec<_> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn saved_snapshot_is_complete_and_only_the_nodes_own_oldest_are_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let node = node(folder.path()).await;
    let handle = node.handle();
    let backups = folder.path().join("backups");
    std::fs::create_dir_all(&backups).unwrap();
    // Older snapshots of this node, snapshots of another node and another cluster, and a partial
    // file.
    let cluster: String = hex::encode(handle.cluster_id().unwrap()).chars().take(8).collect();
    let own = format!("-{}.snapshot", handle.node_id());
    let old: Vec<_> = (0..2).map(|index| format!("peat-{cluster}-{index:020}{own}")).collect();
    let others = [
        format!("peat-{cluster}-{:020}-00000000000000aa.snapshot", 1),
        format!("peat-00000000-{:020}{own}", 1),
        format!("peat-{cluster}-0-renamed{own}"),
        format!(".peat-{cluster}-{:020}-00000000000000aa.snapshot.part", 1),
        "notes.txt".to_owned(),
    ];
    for name in old.iter().chain(&others) {
        std::fs::write(backups.join(name), "x").unwrap();
    }
    std::fs::write(backups.join(format!(".peat-{cluster}-{:020}{own}.part", 9)), "x").unwrap();

    let job = job(&handle, folder.path(), 1);
    let index = job.index;
    let saved = job.save().unwrap();
    assert_eq!(saved.removed.unwrap(), 2);
    let inspection = backup::inspect(&saved.path, &mut |_| {}).unwrap();
    assert_eq!(inspection.applied_index, index);
    assert_eq!(inspection.bytes, saved.bytes);
    let name = saved.path.file_name().unwrap().to_str().unwrap().to_owned();
    let mut expected = vec![name];
    expected.extend(others);
    expected.sort();
    assert_eq!(names(folder.path()), expected);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn own_snapshots_give_way_on_a_short_disk_except_the_newest_and_those_that_are_ahead() {
    let folder = tempfile::tempdir().unwrap();
    let node = node(folder.path()).await;
    let handle = node.handle();
    let backups = folder.path().join("backups");
    std::fs::create_dir_all(&backups).unwrap();
    let cluster: String = hex::encode(handle.cluster_id().unwrap()).chars().take(8).collect();
    let own = |index: u64| format!("peat-{cluster}-{index:020}-{}.snapshot", handle.node_id());
    let other = format!("peat-{cluster}-{:020}-00000000000000aa.snapshot", 0);
    for name in [own(0), own(1), own(1_000_000), other.clone()] {
        std::fs::write(backups.join(name), "x").unwrap();
    }
    job(&handle, folder.path(), 20).give_way().unwrap();
    assert!(backups.join(own(0)).exists());

    let levels = SpaceLevels { backups_bytes: u64::MAX, ..SpaceLevels::default() };
    Job { levels, ..job(&handle, folder.path(), 20) }.give_way().unwrap();
    let left = [own(0), own(1), own(1_000_000), other].map(|name| backups.join(name).exists());
    assert_eq!(left, [false, true, true, true]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_at_the_same_index_is_touched_instead_of_rewritten() {
    let folder = tempfile::tempdir().unwrap();
    let node = node(folder.path()).await;
    let handle = node.handle();
    let first = job(&handle, folder.path(), 2);
    let index = first.index;
    let saved = first.save().unwrap();
    let file = std::fs::File::options().write(true).open(&saved.path).unwrap();
    let long_ago = std::time::UNIX_EPOCH + Duration::from_secs(1_000_000);
    file.set_modified(long_ago).unwrap();
    let mut again = job(&handle, folder.path(), 2);
    again.index = index;
    assert_eq!(newest(&again), Some(long_ago));
    again.write = Box::new(|_| panic!("the snapshot already exists"));
    assert_eq!(again.save().unwrap().path, saved.path);
    assert!(newest(&job(&handle, folder.path(), 2)).unwrap() > long_ago);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_snapshot_keeps_the_old_ones_and_leaves_no_partial_file() {
    use backup::SnapshotError::Failed;
    let folder = tempfile::tempdir().unwrap();
    let node = node(folder.path()).await;
    let handle = node.handle();
    let backups = folder.path().join("backups");
    std::fs::create_dir_all(&backups).unwrap();
    let cluster: String = hex::encode(handle.cluster_id().unwrap()).chars().take(8).collect();
    let old = format!("peat-{cluster}-{:020}-{}.snapshot", 0, handle.node_id());
    std::fs::write(backups.join(&old), "x").unwrap();
    let attempt = |job: Job| {
        let error = job.save().unwrap_err();
        assert_eq!(names(folder.path()), std::slice::from_ref(&old));
        error
    };
    let writing = |write: WriteSnapshot| Job { write, ..job(&handle, folder.path(), 1) };
    let levels =
        SpaceLevels { trim_bytes: u64::MAX, backups_bytes: u64::MAX, ..SpaceLevels::default() };
    let full = attempt(Job { levels, ..job(&handle, folder.path(), 1) }).to_string();
    assert!(full.contains("PEAT_BACKUP_KEEP") && full.contains("backups"), "{full}");
    // The backup directory isn't to blame for a full disk elsewhere.
    let elsewhere = attempt(writing(Box::new(|_| Err(Failed("No space left on device".into())))));
    assert!(matches!(elsewhere, SaveError::Directory { .. }), "{elsewhere}");
    let cut = attempt(writing(Box::new(|to| {
        to.write_all(&[7; 200_000]).unwrap();
        Ok(())
    })));
    assert!(matches!(cut, SaveError::Unreadable(_)), "{cut}");
    let mut stopped = job(&handle, folder.path(), 1);
    stopped.stop.cancel();
    stopped.write =
        Box::new(|to| to.write_all(&vec![7; 9 << 20]).map_err(|error| Failed(error.to_string())));
    assert!(stopped.save().unwrap_err().to_string().contains("stopping"));
    let mut nowhere = job(&handle, folder.path(), 1);
    nowhere.directory = folder.path().join("backups").join(&old).join("below-a-file");
    assert!(nowhere.save().unwrap_err().to_string().contains("permissions"));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshots_from_before_a_rollback_outlast_being_overtaken_and_restarts() {
    let folder = tempfile::tempdir().unwrap();
    let node = node(folder.path()).await;
    let handle = node.handle();
    let backups = folder.path().join("backups");
    let consistency = Consistency { min_index: 2, ..Consistency::default() };
    handle.read(consistency, Duration::from_secs(30)).await.unwrap();
    let mut first = job(&handle, folder.path(), 1);
    let own = first.own_files();
    let index = first.index;

    // The node starts from an image at index 0 while the destination is unreachable, and restarts later.
    retention(folder.path(), 0).note_startup(own.list()).unwrap();
    first.retention = retention(folder.path(), index);
    std::fs::create_dir(&backups).unwrap();
    let shared = own.name(0, 0);
    let ahead = [index - 1, index, index + 1_000_000].map(|index| own.name(index, 0));
    for name in ahead.iter().chain([&shared]) {
        std::fs::write(backups.join(name), "earlier").unwrap();
    }
    let saved = first.save().unwrap();
    assert_eq!(saved.path, backups.join(own.name(index, 1)));
    assert_eq!(backup::inspect(&saved.path, &mut |_| {}).unwrap().applied_index, index);
    assert_eq!(saved.removed.unwrap(), 1);
    assert!(!backups.join(shared).exists());

    let restarted = job(&handle, folder.path(), 1);
    let retention = Arc::clone(&restarted.retention);
    assert!(restarted.save().unwrap().path.exists());
    let mut files = own.list().unwrap();
    assert_eq!(files.len(), 4);
    files.retain(|file| retention.timeline().is_ahead(file));
    assert_eq!(Vec::from_iter(files.into_iter().map(|file| file.name)), ahead);
    for name in ahead {
        assert_eq!(std::fs::read(backups.join(name)).unwrap(), b"earlier");
    }
    node.stop().await;
}
