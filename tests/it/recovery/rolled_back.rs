//! A node whose disk is replaced with an older image keeps its new backups, and those that are ahead of it.

use std::collections::BTreeSet;
use std::fs;

use super::{Site, TIMEOUT, run};
use crate::support::cli::text;
use crate::support::wait_for;

const PROBLEM: &str = "backups_ahead";

/// Makes some changes, saves a backup, and returns the name that the node reports for it.
fn back_up(site: &Site, org: &str) -> String {
    site.operator.run(&format!("for n in 1 2 3; do peat-gateway org create {org}-$n; done"));
    let nodes = site.cli("cluster backups --now -o json").json();
    nodes[0]["backups"]["snapshots"][0]["name"].as_str().expect("a name").to_owned()
}

async fn restart(site: &mut Site, while_stopped: &str) {
    site.cluster.nodes[0].kill();
    site.operator.run(&format!("data={}; {while_stopped}", text(&site.cluster.nodes[0].data)));
    site.cluster.start_all();
    site.cluster.wait_ready().await;
}

async fn wait_problem(site: &Site, is_present: bool) {
    wait_for(PROBLEM, TIMEOUT, || async {
        let health = site.cluster.api(0).get("/health").await?.body;
        let problems = site.cli("problems -o json").stdout;
        let is_expected =
            [&health, &problems].iter().all(|one| one.contains(PROBLEM) == is_present);
        if is_expected { Ok(()) } else { Err(format!("{health} {problems}")) }
    })
    .await;
}

/// Rolls back a node that keeps two backups. `stored` lists the destination, and `delete` deletes a backup there.
async fn roll_back(site: &mut Site, stored: impl Fn() -> BTreeSet<String>, delete: impl Fn(&str)) {
    restart(site, "cp -a $data image").await;
    back_up(site, "a");
    let ahead = BTreeSet::from([back_up(site, "b"), back_up(site, "c")]);
    assert_eq!(stored(), ahead);
    wait_problem(site, false).await;

    restart(site, "rm -r $data; mv image $data").await;
    let first = back_up(site, "d");
    assert!(!ahead.contains(&first) && stored().contains(&first), "{first}: {:?}", stored());
    wait_problem(site, true).await;

    site.operator.run("for n in $(seq 12); do peat-gateway org create later-$n; done");
    restart(site, ":").await;
    let newest = BTreeSet::from([back_up(site, "e"), back_up(site, "f")]);
    assert!(newest.first() > ahead.last(), "the cluster has overtaken them");
    assert_eq!(stored(), &ahead | &newest);
    wait_problem(site, true).await;
    for command in [
        "snapshot inspect",
        "snapshot restore --data-dir new",
        "cluster recover --data-dir . --from-snapshot",
    ] {
        let choices = site.cli(&format!(r#"{command} "$PEAT_BACKUP_DIR""#)).failed(1);
        for side in [&ahead, &newest] {
            assert!(choices.contains(side.last().expect("a backup")), "{choices}");
        }
    }

    ahead.iter().for_each(|name| delete(name));
    site.operator.run("peat-gateway cluster backups --now");
    wait_problem(site, false).await;
}

fn backups_in(directory: &std::path::Path) -> BTreeSet<String> {
    let entries = fs::read_dir(directory).expect("a directory").flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.filter(|name| name.starts_with("peat-")).collect()
}

#[test]
fn a_rolled_back_node_keeps_its_new_backups_and_those_that_are_ahead() {
    run(async || {
        let directory = tempfile::tempdir().expect("a directory");
        let variables = vec![
            ("PEAT_BACKUP_DIR", text(directory.path()).to_owned()),
            ("PEAT_BACKUP_KEEP", "2".to_owned()),
        ];
        let mut site = Site::start(1, variables).await;
        let delete = |name: &str| fs::remove_file(directory.path().join(name)).expect("a backup");
        roll_back(&mut site, || backups_in(directory.path()), delete).await;
    });
}

#[cfg(feature = "s3")]
#[test]
fn a_rolled_back_node_keeps_the_backups_in_its_bucket() {
    run(async || {
        let Some(store) = crate::support::object_store::ObjectStore::start().await else { return };
        let mut site = Site::start(1, super::bucket::variables(&store)).await;
        let delete = |name: &str| {
            store.request(&format!("/peat/{name}"), &["-XDELETE"]).expect("a backup");
        };
        let stored = || {
            let copy = store.download();
            let names = backups_in(&copy.join("peat"));
            fs::remove_dir_all(copy).expect("the copy");
            names
        };
        roll_back(&mut site, stored, delete).await;
    });
}
