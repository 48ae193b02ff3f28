//! Measures the lists of a formation whose inventory is full of labeled, enrolled devices.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, ensure};
use futures_util::future::try_join_all;
use peat_gateway_api_types::INVENTORY_UPDATE_DEVICES_MAX;
use peat_gateway_cli::tool::write;
use serde_json::{Value, json};

use super::devices::{Devices, ENROLLING_FORMATION, ENROLLING_ORGANIZATION};
use super::http::{self, Connection, Request};
use super::sample::median;
use super::{BenchArguments, enrollment};

/// The target for a list with a selector, in ms.
const TARGET_MS: f64 = 200.0;
/// Number of devices that enroll concurrently.
const CLIENTS: usize = 50;
const TEAMS: [&str; 4] = ["north", "south", "harbor", "depot"];
/// Each row's name, its path below the formation, and the fraction of the devices that it returns.
const LISTS: [(&str, &str, f64); 4] = [
    ("selected/page", "devices?selector=team+eq+%22north%22&limit=25&total=true", 0.0),
    ("selected/all", "devices?selector=team+eq+%22north%22", 0.25),
    ("all", "devices", 1.0),
    ("export", "device-export", 1.0),
];

/// Measures and prints all rows.
///
/// # Errors
/// A node fails, or the results can't be written.
pub(super) async fn run(arguments: &BenchArguments) -> anyhow::Result<()> {
    let devices = if arguments.quick { 200 } else { 10_000 };
    let rounds = arguments.parameters().rounds;
    arguments
        .run_suite("inventory", async |directory| measure(directory, devices, rounds).await)
        .await
}

async fn measure(directory: &Path, devices: usize, rounds: usize) -> anyhow::Result<Vec<Value>> {
    let cluster = enrollment::prepare(directory, 0, None).await?;
    let formation = format!("/orgs/{ENROLLING_ORGANIZATION}/formations/{ENROLLING_FORMATION}");
    fill(&cluster.hosts[0], &formation, devices).await?;
    let mut rows = Vec::new();
    for (name, path, fraction) in LISTS {
        let mut times = Vec::new();
        for host in cluster.hosts.iter().cycle().take(rounds * cluster.hosts.len()) {
            let started = Instant::now();
            let response = http::send(host, Request::get(format!("{formation}/{path}"))).await?;
            times.push(started.elapsed().as_secs_f64() * 1e3);
            let returned = response.text().matches("never_seen").count();
            let expected = (devices as f64 * fraction).max(25.0) as usize;
            ensure!(
                returned == expected,
                "{path} returned {returned} devices instead of {expected}"
            );
        }
        let ms = median(&times).context("nothing was measured")?;
        write(&format!("inventory/{name:<20} {ms:>7.0} ms with {devices} devices\n"))?;
        let mut row = json!({ "name": format!("inventory/{name}"), "unit": "ms", "ours": ms, "values": times });
        if path.contains("selector") {
            row["target"] = TARGET_MS.into();
            row["met"] = (ms <= TARGET_MS).into();
        }
        rows.push(row);
    }
    Ok(rows)
}

/// Lists devices with five labels each, and enrolls them.
pub(super) async fn fill(host: &str, formation: &str, devices: usize) -> anyhow::Result<()> {
    let name = |number: usize| format!("truck-{number}");
    let labeled = |number: usize| {
        let labels = json!({
            "callsign": format!("Bison {number}"),
            "serial": format!("SN-{:08}", number * 7919),
            "owner": format!("Depot {}", number % 37),
            "team": TEAMS[number % TEAMS.len()],
            "type": "truck",
        });
        json!({ "name": name(number), "labels": labels })
    };
    for chunk in Vec::from_iter((0..devices).map(labeled)).chunks(INVENTORY_UPDATE_DEVICES_MAX) {
        let body = json!({ "devices": chunk }).to_string();
        let response =
            http::send(host, Request::json("PATCH", format!("{formation}/devices"), body)).await?;
        ensure!(response.is_ok(), "could not list devices: {}", response.text());
    }
    let enroll = async |client: usize| {
        let mut connection = Connection::http1(host).await?;
        for number in (client..devices).step_by(CLIENTS) {
            let response = connection.send(Devices::default().enroll(&name(number))).await?;
            ensure!(response.status < 300, "could not enroll a device: {}", response.text());
        }
        Ok(())
    };
    try_join_all((0..CLIENTS).map(enroll)).await.map(drop)
}
