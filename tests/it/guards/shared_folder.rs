//! A file sink's retention is no way to delete the files of another sink, with or without the two-person rule.

use std::fs;

use super::site;
use crate::support::site::{Site, TIMEOUT, run};
use crate::support::wait_for;

fn files_in(site: &Site, folder: &str) -> Option<usize> {
    Some(fs::read_dir(site.cluster.sinks.join("acme").join(folder)).ok()?.count())
}

async fn wait_files(site: &Site, folder: &str, count: usize) {
    wait_for(&format!("{count} files in {folder}"), TIMEOUT, || {
        let found = files_in(site, folder);
        std::future::ready(if found == Some(count) { Ok(()) } else { Err(found) })
    })
    .await;
}

/// Waits until the retention has deleted a file that is newer than all others.
async fn wait_for_retention(site: &Site, folder: &str) {
    site.json(&format!("sink create --name {folder} --file {folder} --from-earliest"));
    wait_files(site, folder, 1).await;
    site.json(&format!("sink update {folder} --retention 1s --yes"));
    wait_files(site, folder, 0).await;
}

#[test]
fn a_second_sink_in_a_folder_deletes_none_of_the_first_sinks_files() {
    run(async || {
        let site = site().await;
        site.json("sink create --name archive --file archive");
        site.receives(&mut site.join("unit", ""), "orders:1").await;
        wait_files(&site, "archive", 1).await;
        site.json("sink pause archive");
        site.json("sink create --name other --file archive --retention 1s --collection none");
        site.until("sink status other", |status| status.to_string().contains("doesn't apply"))
            .await;
        wait_for_retention(&site, "first").await;
        assert_eq!(files_in(&site, "archive"), Some(1));

        site.json("sink update archive --file elsewhere --yes");
        wait_for_retention(&site, "second").await;
        assert_eq!(files_in(&site, "archive"), Some(1));

        site.json("approval rule on");
        site.json("sink update archive --file archive --yes");
        for (sink, risk) in [("archive", "a shorter retention"), ("first", "applies its retention")]
        {
            let moved = site.cli(&format!("sink update {sink} --file third --yes --org acme"));
            assert!(moved.stderr.contains("approval_required"), "{moved:?}");
            assert!(moved.stderr.contains(risk), "{moved:?}");
        }
    });
}
