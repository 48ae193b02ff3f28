//! Another user of a node's machine can read nothing that it wasn't given.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::site::{Site, TIMEOUT, run};
use crate::support::{self, cli, wait_for};

const NOBODY: u32 = 65534;

fn is_root() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        support::not_run("acting as another user", "it needs root");
    }
    is_root
}

/// Returns the files under a directory in which `user` finds a text.
fn files_with(user: u32, text: &str, paths: &[&Path]) -> String {
    let mut grep = Command::new("grep");
    grep.uid(user).gid(user).current_dir("/").args(["-rl", text]).args(paths);
    cli::finish(grep).stdout
}

#[test]
fn without_an_admin_token_only_the_nodes_own_user_needs_no_credential() {
    if !is_root() {
        return;
    }
    run(async || {
        let mut cluster = Cluster::prepare(1);
        cluster.relax_timeouts();
        cluster.nodes[0].unset("PEAT_ADMIN_TOKEN");
        cluster.start_all();
        cluster.wait_ready().await;
        let url = cluster.nodes[0].url();
        let body = json!({"name": "reader", "role": "monitor"});
        let token = Api::new(vec![url.clone()]).create("/access/tokens", &body).await;
        let bearer = format!("authorization: Bearer {}", token["secret"].as_str().unwrap());
        let status = |user: u32, path: &str, header: &str| {
            let mut curl = Command::new("curl");
            curl.uid(user).gid(user).current_dir("/").args(["--noproxy", "*", "-so", "/dev/null"]);
            curl.args(["-w", "%{http_code}", "-H", header, &format!("{url}{path}")]);
            cli::finish(curl).stdout
        };
        assert_eq!(status(0, "/cluster", "accept: */*"), "200");
        assert_eq!(status(NOBODY, "/cluster", "accept: */*"), "403");
        assert_eq!(status(NOBODY, "/orgs", "accept: */*"), "403");
        assert_eq!(status(NOBODY, "/cluster", &bearer), "200");
        assert_eq!(status(NOBODY, "/readyz", "accept: */*"), "200");
    });
}

#[test]
fn a_new_data_directory_is_private_except_for_a_configured_sink_directory() {
    if !is_root() {
        return;
    }
    run(async || {
        for configured in [None, Some("out")] {
            let mut cluster = Cluster::prepare(1);
            let data = cluster.nodes[0].data.clone();
            let sinks = data.join(configured.unwrap_or("sinks"));
            fs::set_permissions(cluster.directory(), Permissions::from_mode(0o755)).unwrap();
            match configured {
                Some(_) => cluster.nodes[0].set("PEAT_FILE_SINK_DIR", cli::text(&sinks)),
                None => cluster.nodes[0].unset("PEAT_FILE_SINK_DIR"),
            }
            let site = Site::start_prepared(cluster, Vec::new()).await;
            site.json("sink create --file out --payload state");
            let mut device = site.join("unit", "");
            device.write("people:1", "Private Person");
            wait_for("the delivery", TIMEOUT, || {
                let found = files_with(0, "Private Person", &[&sinks]);
                std::future::ready(if found.is_empty() { Err("no file") } else { Ok(()) })
            })
            .await;

            let stores = [&*data, &data.join("log"), &data.join("db")];
            assert_ne!(files_with(0, "Private Person", &stores[1..]), "");
            assert_eq!(files_with(NOBODY, "Private Person", &stores), "");
            let is_readable = !files_with(NOBODY, "Private Person", &[&sinks]).is_empty();
            assert_eq!(is_readable, configured.is_some());
        }
    });
}
