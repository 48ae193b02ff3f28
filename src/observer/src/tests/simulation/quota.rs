//! Documents that wait for room cost nothing meanwhile, and arrive once there is room.
//!
//! The simulated leader fails if the journal rejects a proposal, so every run also shows that they cost no Raft entry.

use std::time::Duration;

use super::device::Kind;
use super::network::Path;
use super::report::Report;
use super::script::{Script, Step};
use super::world::World;

const MINUTE_MS: u64 = 60_000;

/// Runs two neighbors whose documents exceed the quota. It is raised a little after `minutes`, and then for all.
fn run(seed: u64, kind: Kind, collection: &str, minutes: u64) -> Report {
    let mut script = Script::new(seed, minutes + 7);
    script.is_cold = true;
    let quota = 1 + script.below(10);
    for _ in 0..2 {
        let unit = script.add(kind, Some(Path::LOCAL));
        let count = 20 + script.below(20);
        script.documents(unit, collection, count);
    }
    script.join(0, 1);
    let late = format!("{collection}:late");
    script.at(0, Step::SetQuota(quota as u32));
    script.at(MINUTE_MS, Step::Write(0, late));
    script.at(minutes * MINUTE_MS, Step::SetQuota(quota as u32 + 5));
    script.at((minutes + 6) * MINUTE_MS, Step::SetQuota(1000));
    World::run(script, false)
}

#[test]
fn documents_over_the_quota_are_not_fetched_again_until_there_is_room() {
    for (seed, kind) in (0..).zip([Kind::PeatNode, Kind::PeatMesh, Kind::EarlyPeatNode]) {
        for collection in ["tracks", "reports"] {
            let soon = run(seed, kind, collection, 2);
            let later = run(seed, kind, collection, 12);
            let context = format!("{kind:?}, {collection}: {soon:?} against {later:?}");
            assert!(later.wait_max <= Duration::from_secs(19 * 60), "{context}");
            assert_eq!((later.late, later.open_breakers), (0, 0), "{context}");
            assert!(later.listed <= soon.listed + 5, "{context}");
        }
    }
}
