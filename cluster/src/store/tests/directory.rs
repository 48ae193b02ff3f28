//! A data directory belongs to one node, one cluster and one process.

use std::fs;

use peat_gateway_state::VERSION;
use peat_gateway_state::version_gates::FIRST_VERSION;

use super::{CLUSTER, open};
use crate::store::Store;

fn open_error(path: &std::path::Path) -> String {
    Store::open(path).err().expect("must be rejected").to_string()
}

#[test]
fn a_second_user_of_the_directory_is_rejected_until_the_first_has_closed_it() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let view = store.view();
    let error = open_error(directory.path());
    assert!(error.contains("another process is using it"), "{error}");
    drop(store);
    open_error(directory.path());
    drop(view);
    open(directory.path());
}

#[test]
fn a_newer_format_is_rejected_and_the_error_names_the_version_to_start() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path()));
    fs::write(directory.path().join("FORMAT"), "peat-gateway data directory\nformat 4\n").unwrap();
    let error = open_error(directory.path());
    assert!(error.contains("format is 4") && error.contains("newer version"), "{error}");
}

#[test]
fn zstandard_is_used_only_once_no_rollback_could_fail_to_read_it() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let uses_zstd = || {
        let files =
            fs::read_dir(directory.path().join("db")).unwrap().map(|entry| entry.unwrap().path());
        let newest =
            files.filter(|path| path.to_string_lossy().contains("/OPTIONS-")).max().unwrap();
        fs::read_to_string(newest).unwrap().contains("bottommost_compression=kZSTD")
    };
    store.mark_version(8).unwrap();
    assert!(!uses_zstd());
    store.mark_version(9).unwrap();
    assert!(uses_zstd());
}

#[test]
fn directory_of_a_newer_cluster_is_rejected_and_one_of_this_version_is_marked() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let format = directory.path().join("FORMAT");
    let written = || fs::read_to_string(&format).unwrap();
    let text = |format: &str| format!("peat-gateway data directory\n{format}\n");
    assert_eq!(written(), text(&format!("format 3\ncluster version {FIRST_VERSION}")));
    store.mark_version(VERSION).unwrap();
    let marked = text(&format!("format 3\ncluster version {VERSION}"));
    assert_eq!(written(), marked);
    store.mark_version(FIRST_VERSION).unwrap();
    assert_eq!(written(), marked, "the version was lowered");
    drop(store);
    // A state that lags behind the marked version doesn't lower the mark.
    let store = open(directory.path());
    assert_eq!(written(), marked, "the version was lowered");
    store.mark_version(VERSION + 1).unwrap();
    drop(store);
    let error = open_error(directory.path());
    let version = format!("its cluster has version {}", VERSION + 1);
    assert!(error.contains(&version) && error.contains("start the newer build"), "{error}");
}

#[test]
fn an_unrelated_directory_is_rejected_and_left_untouched() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("thesis.tex"), "mine").unwrap();
    let error = open_error(directory.path());
    assert!(error.contains("thesis.tex") && error.contains("empty one"), "{error}");
    fs::remove_file(directory.path().join("thesis.tex")).unwrap();
    fs::create_dir(directory.path().join("lost+found")).unwrap();
    open(directory.path());
    fs::write(directory.path().join("FORMAT"), "something").unwrap();
    open_error(directory.path());
}

#[test]
fn a_node_id_is_generated_once_and_the_cluster_is_adopted_once() {
    let directory = tempfile::tempdir().unwrap();
    let opened = Store::open(directory.path()).unwrap();
    assert!(opened.was_new);
    let identity = opened.store.identity();
    assert!(identity.node_id != 0 && identity.cluster_id.is_none());
    opened.store.adopt(CLUSTER).unwrap();
    opened.store.adopt(CLUSTER).unwrap();
    assert!(opened.store.adopt([9; 16]).is_err());
    assert!(opened.store.failure().borrow().is_none(), "a rejection is not a store failure");
    drop(opened);
    let store = open(directory.path());
    assert_eq!(store.identity().node_id, identity.node_id);
    assert_eq!(store.identity().cluster_id, Some(CLUSTER));
    assert!(store.adopt([9; 16]).is_err());
}

/// The previous build marked a new directory with version 1 until the cluster had settings.
#[test]
fn directory_abandoned_right_after_its_first_start_can_be_opened() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path()));
    let format = directory.path().join("FORMAT");
    fs::write(&format, "peat-gateway data directory\nformat 3\ncluster version 1\n").unwrap();
    drop(open(directory.path()));
    let written = fs::read_to_string(&format).unwrap();
    assert!(written.contains(&format!("cluster version {FIRST_VERSION}\n")), "{written}");
}

#[test]
fn an_interrupted_first_start_is_finished_by_the_next() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path()));
    // Simulates a process that exited right after FORMAT was written.
    fs::remove_dir_all(directory.path().join("db")).unwrap();
    fs::remove_file(directory.path().join("synced")).unwrap();
    assert!(Store::open(directory.path()).unwrap().was_new);

    // Simulates a process that exited while FORMAT still had its temporary name.
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("FORMAT.tmp"), "peat-gateway data").unwrap();
    assert!(Store::open(directory.path()).unwrap().was_new);
    assert!(!directory.path().join("FORMAT.tmp").exists());
}
