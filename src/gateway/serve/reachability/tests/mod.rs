//! Properties of the rule and the search together, in generated clusters (INV-17).

mod world;

use std::ops::Range;

use fastrand::Rng;
use peat_gateway_state::ids::NodeId;

use super::rule::{Reason, Target};
use super::search::{ROUNDS, Search};
use world::{World, device, endpoint, sink};

const SEEDS: Range<u64> = 0..500;
const FIRST: NodeId = NodeId(1);
const SECOND: NodeId = NodeId(2);

#[test]
fn a_healthy_cluster_neither_moves_nor_probes() {
    for seed in SEEDS {
        let world = World::healthy(&mut Rng::with_seed(seed));
        assert_eq!(world.transfer(FIRST, false), None, "seed {seed}");
        assert_eq!(*world.examined.borrow(), [], "seed {seed}");
    }
}

#[test]
fn failures_that_every_node_has_move_nothing() {
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let mut world = World::faulty(&mut rng, true);
        world.silent = world.nodes.iter().copied().filter(|_| rng.u8(..4) == 0).collect();
        assert_eq!(world.successor(FIRST), None, "seed {seed}");
    }
}

/// Follows all transfers, without any cooldown, and returns their number.
fn check_transfers(world: &World, seed: u64) -> usize {
    let mut leaders = vec![FIRST];
    let mut leader = FIRST;
    while let Some(next) = world.successor(leader) {
        assert!(world.working(leader).is_subset(&world.working(next)), "seed {seed}: a loss");
        assert!(!leaders.contains(&next), "seed {seed}: {leaders:?} and back to {next}");
        assert!(!world.silent.contains(&next), "seed {seed}: no evidence from {next}");
        leaders.push(next);
        leader = next;
    }
    leaders.len() - 1
}

#[test]
fn no_transfer_loses_a_device_or_a_sink_or_returns_to_an_earlier_leader() {
    let mut transfers = 0;
    for seed in SEEDS {
        transfers += check_transfers(&World::faulty(&mut Rng::with_seed(seed), false), seed);
    }
    assert!(transfers > 50, "only {transfers} transfers were checked");
}

#[test]
fn nor_does_a_transfer_in_a_cluster_with_silent_nodes() {
    let mut transfers = 0;
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let mut world = World::faulty(&mut rng, false);
        world.silent = world.nodes.iter().copied().filter(|_| rng.bool()).collect();
        transfers += check_transfers(&world, seed);
    }
    assert!(transfers > 10, "only {transfers} transfers were checked");
}

#[test]
fn a_failure_moves_leadership_to_a_sound_node_and_a_chosen_leader_only_if_it_is_local() {
    let mut local_count = 0;
    let mut remote_count = 0;
    for seed in SEEDS {
        let mut world = World::faulty(&mut Rng::with_seed(seed), false);
        if world.nodes.len() < 2 {
            continue;
        }
        let mut has_local_failure = false;
        let mut is_cut_off = false;
        for (target, facts) in &mut world.targets {
            facts.broken.remove(&SECOND);
            facts.cut_off.remove(&SECOND);
            facts.is_behind_nat = false;
            facts.is_idle = false;
            has_local_failure |= facts.broken.contains(&FIRST);
            is_cut_off |= facts.cut_off.contains(&FIRST) && !target.is_in_mesh();
        }
        let reason = world.transfer(FIRST, true).map(|transfer| transfer.reason);
        assert_eq!(reason, has_local_failure.then_some(Reason::LocalFailure), "seed {seed}");
        if has_local_failure || is_cut_off {
            assert!(world.transfer(FIRST, false).is_some(), "seed {seed}");
        }
        local_count += usize::from(has_local_failure);
        remote_count += usize::from(is_cut_off && !has_local_failure);
    }
    assert!(local_count > 20 && remote_count > 20, "{local_count} and {remote_count} cases");
}

#[test]
fn one_device_behind_nat_keeps_leadership_and_spares_the_others_further_probes() {
    let devices = (0..200).map(|number| device(0, number));
    let mut world = World::of(3, devices.chain([endpoint(0), sink(0)]));
    let hidden = device(0, 99);
    world.facts(&hidden).is_behind_nat = true;
    world.facts(&sink(0)).broken.insert(FIRST);
    let mut search = Search::new(false);
    for _ in 0..2 {
        world.examined.take();
        assert_eq!((0..30).find_map(|_| world.tick(FIRST, &mut search)), None);
    }
    let probed: Vec<_> = world.examined.take().into_iter().filter(Target::is_in_mesh).collect();
    assert_eq!(probed, vec![hidden.clone(); 4], "two followers, in two rounds");

    world.targets.remove(&hidden);
    assert!(world.tick(FIRST, &mut search).is_some());
}

#[test]
fn a_failure_is_found_behind_any_number_of_shared_ones() {
    let mut world = World::of(3, (10..50).map(sink));
    for facts in world.targets.values_mut() {
        facts.cut_off.extend(world.nodes.clone());
    }
    world.facts(&sink(49)).cut_off.remove(&SECOND);
    assert_eq!(world.transfer(FIRST, false).map(|transfer| transfer.to), Some(SECOND));
}

#[test]
fn a_failure_that_is_shorter_than_the_rounds_moves_nothing() {
    let mut world = World::of(3, [sink(0)]);
    let mut search = Search::new(false);
    for _ in 0..5 {
        world.facts(&sink(0)).cut_off.insert(FIRST);
        assert_eq!((1..ROUNDS).find_map(|_| world.tick(FIRST, &mut search)), None);
        world.facts(&sink(0)).cut_off.clear();
        assert_eq!(world.tick(FIRST, &mut search), None);
    }
}

#[test]
fn a_node_that_has_just_yielded_takes_over_only_from_a_local_failure() {
    let mut world = World::of(2, [sink(0)]);
    world.yielded.insert(SECOND);
    world.facts(&sink(0)).cut_off.insert(FIRST);
    assert_eq!(world.transfer(FIRST, false), None);
    world.facts(&sink(0)).broken.insert(FIRST);
    assert!(world.transfer(FIRST, false).is_some());
}
