//! Fields that version 7 adds to older records: peer links, sink names, and who last changed a record.

use peat_gateway_state::command::UpdateSink;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{PEERS_PER_FORMATION_MAX, Peer, PeerLink};
use peat_gateway_state::{Command, Space, query};

use crate::support::Cluster;
use crate::support::make::{self, org};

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
