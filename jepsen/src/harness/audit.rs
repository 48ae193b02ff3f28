//! Reads audit chains through the API, page by page, newest entry first.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use super::cluster::Cluster;
use super::network::Place;
use crate::history::{AuditEntry, AuditPage};

const PAGE: usize = 1_000;
const LIMIT: Duration = Duration::from_secs(20);

/// Reads one node's copy of a chain. An empty name selects the cluster's chain.
///
/// # Errors
/// The node doesn't respond in time.
pub fn chain(cluster: &Cluster, place: Place, name: &str) -> Result<AuditPage> {
    let path = if name.is_empty() { "/cluster/audit" } else { &format!("/orgs/{name}/audit") };
    let mut entries: Vec<AuditEntry> = Vec::new();
    loop {
        let before =
            entries.last().map_or(String::new(), |last| format!("&before={}", last.number));
        let path = format!("{path}?limit={PAGE}{before}");
        let page = ask(place, &path)?;
        let page: Vec<AuditEntry> =
            serde_json::from_value(page).with_context(|| format!("read {path}"))?;
        let whole = page.len() < PAGE;
        entries.extend(page);
        if whole {
            break;
        }
    }
    entries.reverse();
    let node = cluster.network.name(place).to_owned();
    Ok(AuditPage { chain: name.to_owned(), node, entries })
}

fn ask(place: Place, path: &str) -> Result<Value> {
    let until = std::time::Instant::now() + LIMIT;
    loop {
        let said = match Cluster::client(place).get(path) {
            Ok(answer) if answer.status == 200 => return Ok(answer.json()),
            Ok(answer) if answer.status == 404 => anyhow::bail!("GET {path}: {}", answer.summary()),
            Ok(answer) => answer.summary(),
            Err(silence) => silence.to_string(),
        };
        if std::time::Instant::now() > until {
            anyhow::bail!("GET {path}: {said}");
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}
