//! Network partitions: one-way, around a single node, and between halves that share one bridge node.

use std::collections::BTreeSet;
use std::sync::Mutex;

use super::{TIMEOUT, finish, hold, leader_of, other, scenario, start, status_of};
use crate::support::cluster::Cluster;
use crate::support::random::seeded_rng;
use crate::support::registers::Registers;

/// Extra terms that a busy machine may cause during a fault that should cause no election.
const SPURIOUS_TERMS_MAX: u64 = 2;

#[test]
fn a_follower_with_a_one_way_partition_does_not_disrupt_the_cluster() {
    let test = "a_follower_with_a_one_way_partition_does_not_disrupt_the_cluster";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut rng = seeded_rng(test);
        let cluster = start(&network, Cluster::relax_timeouts).await;
        let registers = Registers::start(&cluster, &mut rng).await;
        let (leader, term) = leader_of(&cluster, &[1, 2, 3]).await;
        let follower = other(&network, leader, &mut rng);
        for (from, to) in [(leader, follower), (follower, leader)] {
            network.cut(&[(from, to)]);
            hold(|| async {
                // The follower may time out and request pre-votes, but it must not increment its
                // term.
                let status = status_of(&cluster, follower).await.expect("it responds");
                assert!(
                    status.term <= term + SPURIOUS_TERMS_MAX,
                    "it went from term {term} to {status:?}"
                );
            })
            .await;
            registers.progress(50, TIMEOUT).await;
            network.heal();
            registers.progress(50, TIMEOUT).await;
        }
        let (_, now) = leader_of(&cluster, &[1, 2, 3]).await;
        assert!(now <= term + SPURIOUS_TERMS_MAX, "term {term} before, {now} after");
        finish(&cluster, registers).await;
    });
}

#[test]
fn an_isolated_node_keeps_its_term_and_rejoins_without_disruption() {
    let test = "an_isolated_node_keeps_its_term_and_rejoins_without_disruption";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut rng = seeded_rng(test);
        let cluster = start(&network, Cluster::relax_timeouts).await;
        let registers = Registers::start(&cluster, &mut rng).await;
        let (leader, term) = leader_of(&cluster, &[1, 2, 3]).await;
        let follower = other(&network, leader, &mut rng);
        network.isolate(follower);
        let isolated_term = status_of(&cluster, follower).await.expect("it responds").term;
        hold(|| async {
            let status = status_of(&cluster, follower).await.expect("it responds");
            assert_eq!(status.term, isolated_term, "the isolated node raised its term: {status:?}");
        })
        .await;
        network.heal();
        let (_, now) = leader_of(&cluster, &[1, 2, 3]).await;
        assert!(now <= term + SPURIOUS_TERMS_MAX, "term {term} before, {now} after");
        finish(&cluster, registers).await;
    });
}

#[test]
fn a_leader_that_cannot_send_or_cannot_receive_is_replaced() {
    let test = "a_leader_that_cannot_send_or_cannot_receive_is_replaced";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut rng = seeded_rng(test);
        let cluster = start(&network, |_| {}).await;
        let registers = Registers::start(&cluster, &mut rng).await;
        for outgoing in [true, false] {
            let (leader, _) = leader_of(&cluster, &[1, 2, 3]).await;
            let others: Vec<_> = (1..=3).filter(|node| *node != leader).collect();
            let pair = |other: &usize| if outgoing { (leader, *other) } else { (*other, leader) };
            network.cut(&others.iter().map(pair).collect::<Vec<_>>());
            let (next, _) = leader_of(&cluster, &others).await;
            assert_ne!(next, leader);
            registers.progress(100, TIMEOUT).await;
            network.heal();
            registers.progress(50, TIMEOUT).await;
        }
        leader_of(&cluster, &[1, 2, 3]).await;
        finish(&cluster, registers).await;
    });
}

/// Extra terms allowed while the two halves are connected only through the bridge node.
const BRIDGE_TERMS_MAX: u64 = 3;

#[test]
fn a_bridge_partition_keeps_one_leader_and_makes_progress() {
    let test = "a_bridge_partition_keeps_one_leader_and_makes_progress";
    scenario(&format!("{}::{test}", module_path!()), 5, |network| async move {
        let mut rng = seeded_rng(test);
        let cluster = start(&network, Cluster::relax_timeouts).await;
        let registers = Registers::start(&cluster, &mut rng).await;
        let (leader, term) = leader_of(&cluster, &[1, 2, 3, 4, 5]).await;
        // Worst case: the leader is in one half, and the bridge is one of its followers.
        let mut rest: Vec<_> = (1..=5).filter(|node| *node != leader).collect();
        let bridge = rest.remove(rng.usize(0..4));
        let left = [leader, rest[0]];
        let right = [rest[1], rest[2]];
        println!("leader {leader}, bridge {bridge}");
        network.partition(&left, &right);
        // The half without the leader now depends on the bridge node.
        registers.progress(50, TIMEOUT).await;
        let leaders = Mutex::new(BTreeSet::new());
        hold(|| async {
            for node in 1..=5 {
                let status = status_of(&cluster, node).await.expect("it responds");
                if status.role == "leader" {
                    let mut leaders = leaders.lock().expect("no panic under the lock");
                    leaders.insert((status.term, node));
                    let twice = leaders.iter().filter(|(term, _)| *term == status.term).count();
                    assert_eq!(twice, 1, "two leaders in one term: {leaders:?}");
                }
            }
        })
        .await;
        registers.progress(50, TIMEOUT).await;
        let leaders = leaders.into_inner().expect("no panic under the lock");
        let newest = leaders.last().map_or(term, |(term, _)| *term);
        assert!(newest <= term + BRIDGE_TERMS_MAX, "term {term} before; leaders {leaders:?}");
        println!("leaders by term {leaders:?}");
        network.heal();
        leader_of(&cluster, &[1, 2, 3, 4, 5]).await;
        finish(&cluster, registers).await;
    });
}
