//! What ends a device's retirement. (ADR 0067)

use peat_gateway_state::command::{ChangePresence, PresenceChange, ReportPresence, Transition};
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::PresenceState::{self, Connected, Disconnected, Retired};
use peat_gateway_state::{Command, query};

use crate::support::Cluster;
use crate::support::make::{self, app, org};

/// Retires a device, and returns whether it is still retired after these reports.
fn stays_retired(version: u16, reports: &[PresenceState]) -> bool {
    let mut cluster = Cluster::with_acme_at(version);
    let peer = make::peer(0, cluster.now);
    let key = PublicKey::from_hex(&peer.peer_id).expect("the ID is hexadecimal");
    let formation = || (org("acme"), app("alpha"));
    cluster.done(make::remember(cluster.fence(), "acme", "alpha", vec![peer]));
    let retire = ChangePresence::new(formation(), Some(key), vec![PresenceChange::Retire(true)]);
    cluster.done(Command::ChangePresence(retire));
    for state in reports {
        let transitions = vec![Transition::new(key, Some(*state), Some(cluster.now))];
        let report = ReportPresence::new(cluster.fence(), formation(), transitions);
        cluster.done(Command::ReportPresence(report));
    }
    let (org, app) = formation();
    query::device_presence(&cluster.rows, (&org, &app), &key).expect("readable").is_retired
}

#[test]
fn retirement_ends_only_after_it_has_been_reported() {
    assert!(stays_retired(12, &[Connected]));
    assert!(stays_retired(12, &[Connected, Retired]));
    assert!(!stays_retired(12, &[Connected, Retired, Connected]));
    assert!(!stays_retired(12, &[Retired, Disconnected]));
}

#[test]
fn any_connection_ends_it_at_version_11_as_on_the_nodes_of_that_release() {
    assert!(!stays_retired(11, &[Connected]));
}
