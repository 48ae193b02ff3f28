//! Links to peers, with their reports and settings, and the other fields that version 7 adds to older records.

use peat_gateway_state::command::{ChangeLinks, LinkChange, ReportLinks, UpdateSink};
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{LinkReport, PEERS_PER_FORMATION_MAX, Peer, PeerLink};
use peat_gateway_state::{Command, Space, query};

use crate::support::Cluster;
use crate::support::make::{self, app, org};

fn connect(cluster: &Cluster, numbers: std::ops::Range<u32>) -> Command {
    let link = cluster.fence().epoch.map(|epoch| PeerLink { since: cluster.now, epoch });
    let peers = numbers.map(|number| Peer { link, ..make::peer(number, cluster.now) });
    make::remember(cluster.fence(), "acme", "alpha", peers.collect())
}

#[test]
fn connected_peers_are_kept_beyond_the_limit_until_their_leader_is_gone() {
    let mut cluster = Cluster::with_acme_at(7);
    for first in (0..1100).step_by(50) {
        cluster.done(connect(&cluster, first..first + 50));
    }
    assert_eq!(cluster.rows.of(Space::Peer).len(), 1100);
    cluster.claim();
    cluster.done(connect(&cluster, 2000..2001));
    assert_eq!(cluster.rows.of(Space::Peer).len(), PEERS_PER_FORMATION_MAX);
}

#[test]
fn cluster_version_seven_rejects_the_fields_for_peat_node() {
    let mut cluster = Cluster::with_acme_at(7);
    let peers = vec![Peer { uncertified: Some(true), ..make::peer(1, cluster.now) }];
    let remember = make::remember(cluster.fence(), "acme", "alpha", peers);
    assert_eq!(cluster.rejected(remember), code::VERSION_NOT_ENABLED);
    let unwrapping = UpdateSink { unwrap_value: Some(true), ..make::sink_change("acme", "S1") };
    assert_eq!(cluster.rejected(Command::UpdateSink(unwrapping)), code::VERSION_NOT_ENABLED);
}

#[test]
fn a_cluster_of_version_six_stores_no_link_no_name_and_no_author() {
    let mut cluster = Cluster::with_acme_at(6);
    assert_eq!(cluster.rejected(connect(&cluster, 0..1)), code::VERSION_NOT_ENABLED);
    let named = UpdateSink { name: Some("orders".into()), ..make::sink_change("acme", "S1") };
    assert_eq!(cluster.rejected(Command::UpdateSink(named)), code::VERSION_NOT_ENABLED);
    assert_eq!(query::organization(&cluster.rows, &org("acme")).unwrap().unwrap().changed, None);
}

fn key(number: u32) -> PublicKey {
    PublicKey::from_hex(&make::peer(number, 0).peer_id).expect("the ID is hexadecimal")
}

fn change(device: Option<PublicKey>, change: LinkChange) -> Command {
    Command::ChangeLinks(ChangeLinks::new((org("acme"), app("alpha")), device, change))
}

fn report(cluster: &Cluster, device: PublicKey) -> Command {
    let mut report = LinkReport::default();
    report.connections = 1;
    let formation = (org("acme"), app("alpha"));
    Command::ReportLinks(ReportLinks::new(cluster.fence(), formation, vec![(device, report)]))
}

#[test]
fn reports_and_settings_of_links_need_version_9() {
    let mut cluster = Cluster::with_acme_at(8);
    cluster.done(connect(&cluster, 0..1));
    assert_eq!(cluster.rejected(report(&cluster, key(0))), code::VERSION_NOT_ENABLED);
    assert_eq!(cluster.rejected(change(None, LinkChange::Check)), code::VERSION_NOT_ENABLED);
}

#[test]
fn budget_of_a_device_overrides_that_of_its_formation() {
    let mut cluster = Cluster::with_acme_at(9);
    cluster.done(connect(&cluster, 0..2));
    cluster.done(change(None, LinkChange::SetBudget(Some(100))));
    cluster.done(change(Some(key(1)), LinkChange::SetBudget(Some(7))));
    assert_eq!(cluster.rejected(change(Some(key(2)), LinkChange::Check)), code::NOT_FOUND);
    let settings = query::link_settings(&cluster.rows, &org("acme"), &app("alpha")).unwrap();
    assert_eq!([0, 1].map(|one| settings.of(&key(one)).hourly_budget_bytes), [Some(100), Some(7)]);
    assert_eq!(query::peers(&cluster.rows, &org("acme"), &app("alpha")).unwrap().len(), 2);
}

#[test]
fn only_known_peers_have_a_report_or_settings() {
    let mut cluster = Cluster::with_acme_at(9);
    cluster.done(report(&cluster, key(0)));
    assert!(cluster.rows.of(Space::Peer).is_empty());
    cluster.done(make::remember(cluster.fence(), "acme", "alpha", vec![make::peer(0, 1)]));
    cluster.done(report(&cluster, key(0)));
    cluster.done(change(Some(key(0)), LinkChange::Check));
    assert_eq!(cluster.rows.of(Space::Peer).len(), 3);

    for first in (1..=PEERS_PER_FORMATION_MAX as u32).step_by(64) {
        cluster.done(connect(&cluster, first..first + 64));
    }
    let settings = query::link_settings(&cluster.rows, &org("acme"), &app("alpha")).unwrap();
    assert!(settings.devices.is_empty());
    // Each connected peer has an hour of contacts.
    assert_eq!(cluster.rows.of(Space::Peer).len(), 2 * PEERS_PER_FORMATION_MAX + 1);
}

#[test]
fn dismissal_clears_the_outstanding_documents_of_disconnected_peers() {
    let mut cluster = Cluster::with_acme_at(9);
    let link = cluster.fence().epoch.map(|epoch| PeerLink { since: cluster.now, epoch });
    let behind =
        |number, link| Peer { documents_behind: Some(5), link, ..make::peer(number, cluster.now) };
    let peers = vec![behind(0, None), behind(1, link)];
    cluster.done(make::remember(cluster.fence(), "acme", "alpha", peers));
    cluster.done(change(None, LinkChange::Dismiss));
    let peers = query::peers(&cluster.rows, &org("acme"), &app("alpha")).unwrap();
    let counts: Vec<_> = peers.iter().map(|peer| peer.documents_behind).collect();
    assert_eq!(counts, [Some(0), Some(5)]);
}

#[test]
fn contacts_have_each_connected_minute_and_never_more_than_a_week() {
    const MINUTE_MS: u64 = 60_000;
    let mut cluster = Cluster::with_acme_at(9);
    let first_hour = cluster.now / (60 * MINUTE_MS) + 1;
    // A connection from minute 58 to minute 1 of the next hour, every two hours for ten days.
    for hour in (first_hour..first_hour + 240).step_by(2) {
        let since = (hour * 60 + 58) * MINUTE_MS;
        for (minutes, is_connected) in [(0, true), (1, true), (3, false)] {
            cluster.now = since + minutes * MINUTE_MS;
            let link = cluster
                .fence()
                .epoch
                .filter(|_| is_connected)
                .map(|epoch| PeerLink { since, epoch });
            let peers = vec![Peer { link, ..make::peer(0, cluster.now) }];
            cluster.done(make::remember(cluster.fence(), "acme", "alpha", peers));
        }
    }
    let hours = |now| {
        query::contact_hours(&cluster.rows, (&org("acme"), &app("alpha")), &key(0), now).unwrap()
    };
    let minutes: Vec<u64> = hours(cluster.now).iter().map(|hour| hour.minutes).collect();
    assert_eq!(minutes, [0b11 << 58, 0b11].repeat(84));
    assert_eq!(cluster.rows.of(Space::Peer).len(), 1 + 168);
    assert_eq!(hours(cluster.now + 167 * 60 * MINUTE_MS).len(), 1);
}
