//! The schedule of backups on a box that learns the time after it has booted.

use serde_json::json;

use crate::support::cli::text;
use crate::support::cluster::Cluster;
use crate::support::site::{TIMEOUT, run};
use crate::support::{wait_for, wall_clock};

/// The schedule used to wait out its interval, so the backup was reported as stale for up to an hour after each boot.
#[test]
fn a_backup_is_saved_as_soon_as_the_clock_shows_that_it_is_due() {
    run(async || {
        let mut cluster = Cluster::prepare(1);
        cluster.relax_timeouts();
        let backups = cluster.directory().join("backups");
        cluster.set("PEAT_BACKUP_DIR", text(&backups));
        wall_clock::install(&mut cluster, "+0");
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        let wait_backups = async |count: usize| {
            wait_for(&format!("{count} backups"), TIMEOUT, || async {
                let nodes = api.get_json("/cluster/backups").await?;
                let saved = nodes[0]["backups"]["snapshots"].as_array().map(Vec::len);
                if saved == Some(count) { Ok(()) } else { Err(nodes.to_string()) }
            })
            .await;
        };
        wait_backups(1).await;
        api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        wall_clock::set(&cluster, "+12h");
        wait_backups(2).await;
    });
}
