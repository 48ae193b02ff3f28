//! The listings, queries and exports: the CLI's commands, and the first requests of the UI's pages.

use anyhow::ensure;

use super::data::{KEY_MARK, devices, few, positions};
use super::site::Site;
use crate::devices::{ENROLLING_FORMATION, ENROLLING_ORGANIZATION};
use crate::fleet::TrackWriter;

/// How often each read runs. The first run fills the node's cache, so the median is that of a repeated read.
const TIMES: usize = 3;

/// Commands that return every document, each with its row.
const DOCUMENTS: [(&str, &str); 11] = [
    ("documents/export/csv", "document query field --format csv"),
    ("documents/export/geojson", "document query field --format geojson"),
    ("documents/export/sorted", "document query field --sort battery --format csv"),
    ("documents/export/past", "document query field --at 0s --format csv"),
    ("documents/list", "document list field"),
    ("documents/list/newest", "document list field --newest"),
    ("documents/list/json", "document list field -o json"),
    ("documents/query", "document query field"),
    ("documents/query/sorted", "document query field --sort battery"),
    ("documents/query/descending", "document query field --sort=-callsign"),
    ("documents/query/past", "document query field --at 0s"),
];
/// Commands that return a line for every position of the track.
const TRACK: [(&str, &str); 5] = [
    ("track/export/csv", "--format csv"),
    ("track/export/geojson", "--format geojson"),
    ("track/export/gateway-clock", "--format geojson --clock gateway"),
    ("track/list", "--fields latitude,longitude -n 1000000"),
    ("track/changes", "--changes -n 1000000"),
];
/// Commands that return every device.
const DEVICES: [(&str, &str); 3] = [
    ("devices/list", "device list"),
    ("devices/export", "device list --format csv --units"),
    ("devices/certificates", "certificate list"),
];
/// Commands that return every audit entry.
const AUDIT: [(&str, &str); 2] =
    [("audit/list", "audit list -n 1000000"), ("audit/export", "audit export")];
/// Commands that return every formation.
const FORMATIONS: [(&str, &str); 2] =
    [("formations/list", "formation list"), ("formations/export", "export")];
/// Commands that examine everything, and return little.
const SEARCHES: [(&str, &str); 7] = [
    ("documents/filter", "document query field --org acme --filter battery<1"),
    ("documents/text", "document query field --org acme --text zebra"),
    ("documents/history-size", "org history acme"),
    ("documents/completeness", "formation completeness field --org acme"),
    ("audit/count", "audit count --org many --text zebra"),
    ("audit/verify", "audit verify --org many"),
    ("search", "search zebra"),
];
/// The requests of the UI's pages.
const PAGES: [(&str, &str); 6] = [
    ("ui/collections", "/orgs/acme/formations/field/collections"),
    ("ui/documents/newest", "/orgs/acme/formations/field/documents?order=newest&key_count=false"),
    ("ui/documents/search", "/orgs/acme/formations/field/documents?q=zebra&key_count=false"),
    ("ui/query", "/orgs/acme/formations/field/query?sort=battery&total=true"),
    ("ui/map", "/orgs/acme/formations/field/query?bbox=-180,-90,180,90&fields=callsign&limit=1000"),
    ("ui/formations", "/formations?org_id=many"),
];
/// The same for the track, after the path of its document.
const TRACK_PAGES: [(&str, &str); 3] = [
    ("ui/trail", "/versions?limit=1000"),
    ("ui/document", "?fields=true"),
    ("ui/document/changes", "/changes"),
];

/// Measures all reads. A result that lacks an item fails the run.
pub(super) async fn measure(site: &mut Site<'_>, documents: usize) -> anyhow::Result<()> {
    for (name, command) in DOCUMENTS {
        list(site, name, &format!("{command} --org acme"), KEY_MARK, documents).await?;
    }
    for (name, options) in TRACK {
        let command = format!("document history field {} --org long {options}", TrackWriter::KEY);
        list(site, name, &command, "\n", positions(documents)).await?;
    }
    for (name, command) in DEVICES {
        let command = format!("{command} {ENROLLING_FORMATION} --org {ENROLLING_ORGANIZATION}");
        list(site, name, &command, "truck-", devices(documents)).await?;
    }
    for (name, command) in AUDIT {
        list(site, name, &format!("{command} --org many"), "update_org", documents).await?;
    }
    for (name, command) in FORMATIONS {
        list(site, name, &format!("{command} --org many"), "site-", few(documents)).await?;
    }
    for (name, command) in SEARCHES {
        site.measure(name, TIMES, async |site| site.run(command).await.map(drop)).await?;
    }
    for (name, path) in PAGES {
        site.measure(name, TIMES, async |site| site.get(path).await.map(drop)).await?;
    }
    for (name, rest) in TRACK_PAGES {
        let path = format!("/orgs/long/formations/field/documents/{}{rest}", TrackWriter::KEY);
        site.measure(name, TIMES, async |site| site.get(&path).await.map(drop)).await?;
    }
    Ok(())
}

/// Measures a command whose output has `mark` for each of its `items`.
pub(super) async fn list(
    site: &mut Site<'_>,
    name: &'static str,
    command: &str,
    mark: &str,
    items: usize,
) -> anyhow::Result<()> {
    let run = async |site: &mut Site<'_>| {
        let found = site.run(command).await?.matches(mark).count();
        ensure!(found >= items, "`{command}` returned {found} of {items} items");
        Ok(())
    };
    site.measure(name, TIMES, run).await
}
