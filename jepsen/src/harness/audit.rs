//! Reads audit chains through the API, page by page, newest entry first.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use super::cluster::Cluster;
use super::network::HostIndex;
use crate::history::{AuditEntry, AuditPage};

const PAGE: usize = 1_000;
const TIMEOUT: Duration = Duration::from_secs(20);

/// Reads one node's copy of a chain. An empty name selects the cluster's chain.
///
/// # Errors
/// The node doesn't respond in time.
pub fn chain(cluster: &Cluster, host: HostIndex, name: &str) -> Result<AuditPage> {
    let path = if name.is_empty() { "/cluster/audit" } else { &format!("/orgs/{name}/audit") };
    let mut entries: Vec<AuditEntry> = Vec::new();
    loop {
        let before =
            entries.last().map_or(String::new(), |last| format!("&before={}", last.number));
        let path = format!("{path}?limit={PAGE}{before}");
        let page = get_json(host, &path)?;
        let page: Vec<AuditEntry> =
            serde_json::from_value(page).with_context(|| format!("read {path}"))?;
        let is_last_page = page.len() < PAGE;
        entries.extend(page);
        if is_last_page {
            break;
        }
    }
    entries.reverse();
    let node = cluster.network.name(host).to_owned();
    Ok(AuditPage { chain: name.to_owned(), node, entries })
}

fn get_json(host: HostIndex, path: &str) -> Result<Value> {
    let until = std::time::Instant::now() + TIMEOUT;
    loop {
        let failure = match Cluster::client(host).get(path) {
            Ok(response) if response.status == 200 => return Ok(response.json()),
            Ok(response) if response.status == 404 => {
                anyhow::bail!("GET {path}: {}", response.summary())
            }
            Ok(response) => response.summary(),
            Err(silence) => silence.to_string(),
        };
        if std::time::Instant::now() > until {
            anyhow::bail!("GET {path}: {failure}");
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}
