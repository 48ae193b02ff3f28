//! The CLI keeps working when the gateway is newer.

use std::process::Command;
use std::time::Duration;

use peat_gateway_mesh::node::Pacing;
use serde_json::json;

use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::device_fleet::DeviceFleet;
use crate::support::{self, cli, previous, wait_for};

/// Commands in the order in which they run, each with a part of its output. `>` saves the output to a file.
const SESSION: &[(&str, &str)] = &[
    ("org create beta --display-name Beta", "Beta"),
    ("org list", "beta"),
    ("org usage acme", "formations"),
    ("formation create gate --org acme --policy strict", "gate"),
    ("formation suspend gate --org acme", "gate"),
    ("formation list --org acme", "gate"),
    ("formation completeness field --org acme", "field"),
    ("token create field --org acme --label drones", "peat_"),
    ("token list field --org acme", "drones"),
    ("formation resume gate --org acme", "gate"),
    ("enrollment request scout --org acme --formation gate --key-file key", "Pending"),
    ("enrollment list --org acme", "scout"),
    ("certificate certify drone --org acme --formation gate", "drone"),
    ("certificate list --org acme", "drone"),
    ("certificate revoke drone --org acme --formation gate --reason lost", "drone"),
    ("rule create --org acme --claim groups=pilots --label pilots", "pilots"),
    ("document list field --org acme", "orders:1"),
    ("document get field orders:1 --org acme", "orders:1"),
    ("journal tail --org acme", "orders"),
    ("sink create --org acme --name archive --file events --payload state", "archive"),
    ("sink pause archive --org acme", "archive"),
    ("sink status archive --org acme", "paused"),
    ("search archive", "sink"),
    ("role list", "org-admin"),
    ("api-token create prometheus --role monitor", "peatapi_"),
    ("session show", "admin"),
    ("job start verify --wait", "verify"),
    ("export > all.yaml", "archive"),
    ("org update beta --display-name Renamed", "Renamed"),
    ("apply -f all.yaml", "beta"),
    ("org get beta", "Beta"),
    ("approval rule on --org beta", "true"),
    ("approval request delete-organization --org beta --reason unused", "unused"),
    ("audit list --org acme", "create_sink"),
    ("audit export --org acme > audit.jsonl", "create_sink"),
    ("audit verify audit.jsonl", "acme"),
    ("keys status", "local"),
    ("cluster status", "leader"),
    ("cluster vitals", "node-1"),
    ("cluster upgrade", "nothing to finish"),
    ("support-bundle -", "peat_build_info"),
];

#[test]
fn released_cli_manages_this_gateway() {
    let Ok(old) = previous::binary().map_err(|why| support::not_run("the released CLI", &why))
    else {
        return;
    };
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        let fleet = DeviceFleet::start_paced(&api, Pacing::Stock).await;
        fleet.put("orders:1", 1);
        let document = "/orgs/acme/formations/field/documents/orders:1";
        wait_for("the document", Duration::from_secs(60), || api.get_json(document)).await;

        let mut failures = Vec::new();
        for (line, expected) in SESSION {
            let (arguments, file) = line.split_once(" > ").unwrap_or((line, "output"));
            let mut command = Command::new(&old);
            command.args(arguments.split(' ')).current_dir(cluster.directory()).env_clear();
            command.env("HOME", cluster.directory());
            command.env("PEAT_URL", cluster.nodes[0].url()).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
            let output = cli::finish(command);
            std::fs::write(cluster.directory().join(file), &output.stdout).expect("written");
            if output.code != 0 || !output.stdout.contains(expected) {
                failures.push(format!("`{line}` should print {expected:?}: {output:?}"));
            }
        }
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    });
}

#[test]
fn cli_prints_an_enum_value_that_it_does_not_know() {
    support::runtime().block_on(async {
        let hits = json!([{ "kind": "satellite", "name": "sat-1", "path": "/satellites/sat-1" }]);
        let gateway =
            axum::Router::new().fallback(move || std::future::ready(axum::Json(hits.clone())));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("a bound socket"));
        tokio::spawn(axum::serve(listener, gateway).into_future());
        let search = move || cli::run(&["search", "sat", "--url", &url]);
        let output = tokio::task::spawn_blocking(search).await.expect("no panic");
        assert!(output.code == 0 && output.stdout.contains("satellite "), "{output:?}");
    });
}
