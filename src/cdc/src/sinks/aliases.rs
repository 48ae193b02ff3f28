//! Recognizes a server under another name.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::lookup_host;
use tokio::time::timeout;

use super::Server;

/// Timeout for resolving a server's name, after which only the name is compared.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether two lists have a server in common, by name or by address.
pub async fn have_common_server(ours: &BTreeSet<Server>, theirs: &BTreeSet<Server>) -> bool {
    let (ours, theirs) = tokio::join!(aliases(ours), aliases(theirs));
    !ours.is_disjoint(&theirs)
}

/// Returns the servers by name and by address, so that two spellings of one server compare equal.
async fn aliases(servers: &BTreeSet<Server>) -> BTreeSet<Server> {
    let lookups = servers.iter().map(|(host, port)| async move {
        let host = host.trim_matches(['[', ']', '.']).to_ascii_lowercase();
        let found = timeout(RESOLVE_TIMEOUT, lookup_host((host.clone(), *port))).await;
        let found = found.into_iter().flatten().flatten().map(|one| one.ip().to_canonical());
        // A server that listens on all interfaces has every loopback address.
        let spelled = |ip: IpAddr| {
            if ip.is_loopback() || ip.is_unspecified() {
                "localhost".to_owned()
            } else {
                ip.to_string()
            }
        };
        found.map(spelled).chain([host]).map(|alias| (alias, *port)).collect::<Vec<_>>()
    });
    join_all(lookups).await.into_iter().flatten().collect()
}
