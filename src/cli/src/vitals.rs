//! `cluster vitals` and `cluster backups`: status reported by each node.

use std::time::Duration;

use reqwest::Method;
use serde_json::Value;

use super::output::Column;
use super::{Call, Exit, Failure, Session, output};

/// Polling interval while waiting for the nodes to finish saving.
const SAVING_INTERVAL: Duration = Duration::from_millis(300);

const VITALS: &[Column] = &[
    ("NAME", "/name"),
    ("UPTIME MS", "/vitals/uptime_ms"),
    ("FREE BYTES", "/vitals/disk_free_bytes"),
    ("CLOCK OFFSET MS", "/vitals/clock_offset_ms"),
    ("PEER CERTIFICATE EXPIRES", "/vitals/peer_certificate_expires_at"),
    ("API CERTIFICATE EXPIRES", "/vitals/api_certificate_expires_at"),
    ("PROBLEM", "/problem"),
];

const BACKUPS: &[Column] = &[
    ("NAME", "/name"),
    ("DIRECTORY", "/backups/directory"),
    ("LAST", "/backups/snapshots/0/saved_at"),
    ("INDEX", "/backups/snapshots/0/index"),
    ("BYTES", "/backups/snapshots/0/bytes"),
    ("NEXT", "/backups/next_at"),
    ("FAILURE", "/backups/failure/reason"),
    ("PROBLEM", "/problem"),
];

/// Prints each node's vitals.
pub(super) async fn vitals(session: &Session) -> Result<(), Failure> {
    let nodes = session.client.list(Call::get(&["cluster", "vitals"])).await?;
    Ok(output::write(&session.rows(VITALS, &nodes))?)
}

/// Prints each node's backups. With `now`, the nodes save one first, and the command fails unless all succeed.
pub(super) async fn backups(session: &Session, now: bool) -> Result<(), Failure> {
    let path = ["cluster", "backups"];
    let method = if now { Method::POST } else { Method::GET };
    let (mut nodes, _) = session.client.page(Call::new(method, &path)).await?;
    let not_ordered = trouble(&nodes, "/problem");
    while now && nodes.iter().any(|node| node["backups"]["saving"] == true) {
        tokio::time::sleep(SAVING_INTERVAL).await;
        nodes = session.client.list(Call::get(&path)).await?;
    }
    output::write(&session.rows(BACKUPS, &nodes))?;
    let failed = not_ordered
        .or_else(|| trouble(&nodes, "/problem"))
        .or_else(|| trouble(&nodes, "/backups/failure/reason"));
    failed.filter(|_| now).map_or(Ok(()), Err)
}

/// Returns a failure for the first node that has a string at `pointer`.
fn trouble(nodes: &[Value], pointer: &str) -> Option<Failure> {
    let node = nodes.iter().find(|node| node.pointer(pointer).is_some_and(Value::is_string))?;
    let (name, why) = (output::cell(node.get("name")), output::full_cell(node.pointer(pointer)));
    Some(Failure::new(Exit::Failed, format!("{name} failed to save a backup: {why}")))
}
