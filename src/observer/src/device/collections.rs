//! How Peat treats the documents of its well-known collections.

use peat_gateway_state::ids::DocumentKey;

/// The collections that Peat treats as critical, in both of the spellings that its releases use.
const CRITICAL: [&str; 4] = ["alerts", "commands", "contact-reports", "contact_reports"];
/// Collections whose documents expire on the devices, in both spellings.
const EXPIRING: [&str; 8] = [
    "beacons",
    "capabilities",
    "cells",
    "node-positions",
    "node_positions",
    "nodes",
    "platforms",
    "tracks",
];
/// The same for the collections `fleet/<id>/…`, by their last part.
const EXPIRING_OF_FLEET: [&str; 3] = ["heartbeat", "position", "task-state"];

/// Whether a document is fetched before others.
pub(crate) fn is_critical(document: &DocumentKey) -> bool {
    CRITICAL.contains(&document.collection()) || of_fleet(document) == Some("command")
}

/// Whether a device may silently drop a document after some time.
pub(crate) fn expires(document: &DocumentKey) -> bool {
    EXPIRING.contains(&document.collection())
        || of_fleet(document).is_some_and(|kind| EXPIRING_OF_FLEET.contains(&kind))
}

/// Returns the last part of a collection `fleet/<id>/<kind>`.
fn of_fleet(document: &DocumentKey) -> Option<&str> {
    document.collection().strip_prefix("fleet/")?.rsplit_once('/').map(|(_, kind)| kind)
}
