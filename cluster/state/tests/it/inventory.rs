//! Listed devices, their tokens, and the limits of both.

use peat_gateway_state::command::{ChangePresence, CreateToken, Entitlement, PresenceChange};
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{
    LABELS_MAX, LISTED_DEVICES_MAX, LabelChanges, PEERS_PER_FORMATION_MAX, Peer, SELECTORS_MAX,
    TOKENS_PER_FORMATION_MAX,
};
use peat_gateway_state::{Command, query};

use crate::support::Cluster;
use crate::support::enroll::{self, by_token, node, signed};
use crate::support::make::{self, app, org};

fn change(changes: impl IntoIterator<Item = PresenceChange>) -> Command {
    let formation = (org("acme"), app("alpha"));
    Command::ChangePresence(ChangePresence::new(formation, None, changes.into_iter().collect()))
}

fn list(name: &str) -> PresenceChange {
    PresenceChange::List(node(name), LabelChanges::new())
}

fn token_for(name: &str, id: &str) -> Command {
    let node_id = Some(node(name));
    Command::CreateToken(CreateToken { node_id, ..enroll::new_token("acme", "alpha", id) })
}

fn listed(cluster: &Cluster) -> usize {
    query::listed_devices(&cluster.rows, &org("acme"), &app("alpha"))
        .expect("the rows are readable")
        .len()
}

#[test]
fn a_token_for_a_name_lists_it_and_enrolls_no_other() {
    let mut cluster = Cluster::with_acme();
    cluster.done(token_for("truck-1", "T1"));
    assert_eq!(listed(&cluster), 1);
    let enroll = |name| enroll::issue("acme", "alpha", signed(name, 1), by_token("T1"));
    assert_eq!(cluster.rejected(enroll("truck-2")), code::TOKEN_REFUSED);
    cluster.done(enroll("truck-1"));
}

#[test]
fn the_last_release_is_sent_nothing_that_it_would_ignore() {
    let mut cluster = Cluster::with_acme_at(11);
    let mute = PresenceChange::SelectorMute("team pr".into(), Some(1));
    for command in [token_for("truck-1", "T1"), change([list("truck-1")]), change([mute])] {
        assert_eq!(cluster.rejected(command), code::VERSION_NOT_ENABLED);
    }
}

#[test]
fn every_listed_device_can_have_a_token_and_a_rejected_command_lists_none() {
    let mut cluster = Cluster::with_acme();
    for number in 1..LISTED_DEVICES_MAX {
        cluster.done(token_for(&format!("unit-{number}"), &format!("T{number}")));
    }
    assert_eq!(cluster.rejected(change([list("last"), list("extra")])), code::QUOTA_EXCEEDED);
    cluster.done(change([list("last"), list("last"), list("unit-1")]));
    assert_eq!(listed(&cluster), LISTED_DEVICES_MAX as usize);
    assert_eq!(cluster.rejected(token_for("extra", "X")), code::QUOTA_EXCEEDED);
    cluster.done(change([PresenceChange::Unlist(node("last")), list("extra")]));
    for number in LISTED_DEVICES_MAX..=TOKENS_PER_FORMATION_MAX {
        cluster.done(enroll::create_token("acme", "alpha", &format!("T{number}"), None));
    }
    assert_eq!(
        cluster.rejected(enroll::create_token("acme", "alpha", "X", None)),
        code::QUOTA_EXCEEDED
    );
}

#[test]
fn labels_and_selectors_are_bounded_and_a_past_muting_frees_its_place() {
    let mut cluster = Cluster::with_acme();
    let label = |number: usize| {
        PresenceChange::List(node("truck-1"), [(format!("l{number}"), Some("x".into()))].into())
    };
    cluster.done(change((0..LABELS_MAX).map(label)));
    assert_eq!(cluster.rejected(change([label(LABELS_MAX)])), code::INVALID_SETTINGS);
    let mute = |number: usize| PresenceChange::SelectorMute(format!("l{number} pr"), Some(60_000));
    cluster.done(change((0..SELECTORS_MAX).map(mute)));
    assert_eq!(cluster.rejected(change([mute(SELECTORS_MAX)])), code::QUOTA_EXCEEDED);
    cluster.now += 60_000;
    cluster.done(change([mute(SELECTORS_MAX)]));
}

/// An evicted device would lose its outstanding documents and its contacts.
#[test]
fn strangers_evict_neither_a_listed_nor_a_certified_device() {
    let mut cluster = Cluster::with_acme();
    let keys = [1, 2, 3].map(enroll::key);
    cluster.done(enroll::issue("acme", "alpha", signed("certified", 1), Entitlement::Operator));
    cluster.done(change([list(&keys[1].to_string())]));
    let oldest = keys.map(|key| Peer { peer_id: key.to_string(), ..make::peer(0, 1) });
    cluster.done(make::remember(cluster.fence(), "acme", "alpha", oldest.into()));
    for first in (0..PEERS_PER_FORMATION_MAX as u32 + 64).step_by(64) {
        let strangers = (first..first + 64).map(|number| make::peer(number, cluster.now));
        cluster.done(make::remember(cluster.fence(), "acme", "alpha", strangers.collect()));
    }
    let peers = query::peers(&cluster.rows, &org("acme"), &app("alpha")).unwrap();
    let is_kept = |key: PublicKey| peers.iter().any(|peer| peer.peer_id == key.to_string());
    assert_eq!(keys.map(is_kept), [true, true, false]);
    assert_eq!(peers.len(), PEERS_PER_FORMATION_MAX + 2);
}
