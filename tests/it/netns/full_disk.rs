//! A node whose disk is completely full.

use super::{TIMEOUT, finish, scenario};
use crate::support::cluster::Cluster;
use crate::support::disks::{self, Disk, FileSystem};
use crate::support::not_run;
use crate::support::random::seeded_rng;
use crate::support::registers::Registers;

/// Size of the disk that fills up, in MiB. It fits a write-ahead log and little else.
const SMALL_DISK_MIB: u64 = 768;

#[test]
fn node_with_a_full_disk_exits_cleanly_and_rejoins_once_space_is_freed() {
    let test = "node_with_a_full_disk_exits_cleanly_and_rejoins_once_space_is_freed";
    if let Err(reason) = disks::available(FileSystem::Ext4) {
        not_run(test, &reason);
        return;
    }
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut rng = seeded_rng(test);
        let root = tempfile::tempdir().expect("a temporary directory");
        let disk = Disk::make_sized(root.path(), "small", FileSystem::Ext4, SMALL_DISK_MIB);
        let disk = disk.expect("a small disk");
        let full = rng.usize(0..3);
        let mut cluster = Cluster::prepare_in(&network);
        cluster.nodes[full].set_data_dir(disk.mount.join("data"));
        // Disable the free space threshold, so that nothing intervenes before the disk is completely full.
        cluster.set("PEAT_DISK_FREE_MIB_MIN", "0");
        cluster.start_all();
        cluster.wait_ready().await;
        let registers = Registers::start(&cluster, &mut rng).await;
        registers.progress(50, TIMEOUT).await;
        disk.fill_up_to(0);
        // The node's preallocated space lasts for a while, but a restart needs new files immediately.
        cluster.nodes[full].kill();
        cluster.nodes[full].start();
        let status = cluster.nodes[full].wait_exit(TIMEOUT).await;
        let log = cluster.nodes[full].log_tail();
        assert!(matches!(status.code(), Some(1 | 70)), "{status:?}\n{log}");
        assert!(log.contains("the disk is full: free some space"), "{log}");
        registers.progress(50, TIMEOUT).await;
        disk.free();
        cluster.nodes[full].start();
        cluster.wait_ready().await;
        registers.progress(50, TIMEOUT).await;
        finish(&cluster, registers).await;
        // Stop the process before unmounting its disk.
        drop(cluster);
        drop(disk);
    });
}
