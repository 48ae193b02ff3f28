//! A model test of all features together (INV-19): what is erased or revoked stays so, and absence deletes nothing.
//!
//! ```text
//!   steps ──► operator ──► site: the service, `apply`, the observation, restores, the recovery log
//!     │  └──► field: devices, their disks and their links ──┘                 │
//!     └─────► model: what must hold ◄──── the API, the journal, a consumer ◄──┘
//! ```
//!
//! The site runs the product's own code on a virtual clock. It leaves out consensus, the network and the sinks' clients,
//! which the simulation and the chaos suite cover.

mod checks;
mod commands;
mod consumer;
mod delivery;
mod field;
mod model;
mod operator;
mod recovery;
mod site;
mod steps;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use peat_gateway_host::virtual_clock::VirtualClock;
use proptest::test_runner::{Config, RngSeed, TestCaseError, TestRunner};

use self::field::Device;
use self::model::{Model, Verdict};
use self::recovery::{SavedState, Standby};
use self::site::Site;
use self::steps::{DEVICES, Step, steps};

/// The virtual time at which every sequence starts.
const START_MS: u64 = 1_800_000_000_000;

/// The product, its surroundings, and the model that judges it.
struct World {
    site: Site,
    devices: Vec<Device>,
    backups: Vec<Arc<SavedState>>,
    /// An earlier disk of the site's current cluster.
    image: Option<Arc<SavedState>>,
    standby: Option<Standby>,
    /// Whether other clusters may have begun since the latest restored one, which leaves their logs to its release.
    was_standby: bool,
    /// How often the site has continued from a state whose next sequences were already used.
    forks: u64,
    /// Whether the cluster has yet to read its log since it started from an earlier state.
    may_lack_records: bool,
    model: Model,
}

/// The names of the commands that the sequences of a run have exercised.
type Coverage = BTreeSet<String>;

fn run(steps: &[Step], coverage: &Mutex<Coverage>) -> Verdict {
    let clock = VirtualClock::new(START_MS);
    clock.inject();
    let of_threads = clock.clone();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().on_thread_start(move || of_threads.inject());
    runtime.build().unwrap().block_on(async {
        let site = Site::start(clock);
        let devices = vec![Device::default(); DEVICES];
        let mut world = World {
            site,
            devices,
            backups: Vec::new(),
            image: None,
            standby: None,
            was_standby: false,
            forks: 0,
            may_lack_records: false,
            model: Model::default(),
        };
        for (number, step) in Step::SETUP.iter().chain(steps).enumerate() {
            let verdict = Box::pin(world.take(*step)).await;
            verdict.map_err(|violation| format!("{violation} (step {number}: {step:?})"))?;
            let applied = world.site.take_applied();
            coverage.lock().unwrap().extend(applied.iter().map(commands::name));
        }
        world.site.assert_rows_are_declared();
        Ok(())
    })
}

/// Runs seeded sequences, and shrinks the first that fails. `PEAT_MODEL_SEED` selects others.
fn explore(seed: u64, cases: u32) -> Coverage {
    let seed = std::env::var("PEAT_MODEL_SEED").map_or(seed, |text| text.parse().unwrap());
    let config = Config {
        cases,
        rng_seed: RngSeed::Fixed(seed),
        failure_persistence: None,
        max_shrink_iters: 2_000,
        ..Config::default()
    };
    let coverage = Mutex::default();
    let result = TestRunner::new(config)
        .run(&steps(), |steps| run(&steps, &coverage).map_err(TestCaseError::fail));
    if let Err(failure) = result {
        panic!(
            "seed {seed}: {}",
            failure.to_string().split_whitespace().collect::<Vec<_>>().join(" ")
        );
    }
    coverage.into_inner().unwrap()
}

#[test]
fn responses_last_and_absence_deletes_nothing_whatever_operators_and_devices_do() {
    let coverage = explore(80, 48);
    let unused =
        Vec::from_iter(commands::DRAWN.split_whitespace().filter(|name| !coverage.contains(*name)));
    assert!(unused.is_empty(), "no sequence has used {unused:?}");
}

/// Each of these sequences occurs once in thousands.
#[test]
fn responses_last_in_rare_sequences() {
    use self::Step::*;
    use self::steps::Doc::Order;
    use self::steps::Log::{Readable, Unreadable};
    let restore = |age| Restore(age, Readable);
    let release = Release { is_forced: true };
    let rehearse = Rehearse { is_watched: false };
    let sequences: [&[Step]; 5] = [
        // A standby that one rehearsal blocks sees another before the original does.
        &[rehearse, RestoreStandby, rehearse, SwitchToStandby(Unreadable)],
        // A revoked node ID gets the revocation of its key, while the log still has the earlier record.
        &[TakeImage, Enroll(2), Recover(Readable), Revoke(2), Enroll(2)],
        // The cluster that revokes a device doesn't know its key.
        &[Enroll(2), BackUp, restore(1), release, Revoke(2), restore(0), release, Connect(2)],
        // The formation is deleted before a held cluster could log its rotation.
        &[
            restore(0),
            Rotate { is_emergency: true },
            DeleteFormation,
            release,
            restore(0),
            release,
            Connect(0),
        ],
        // Two clusters send the deletion of a deleted formation's document.
        &[
            Write(Order),
            DeleteFormation,
            BackUp,
            Erase(Order),
            Restore(0, Unreadable),
            Erase(Order),
            release,
        ],
    ];
    for steps in sequences {
        assert_eq!(run(steps, &Mutex::default()), Ok(()), "{steps:?}");
    }
}

#[test]
fn erasures_and_withheld_content_are_reported_after_every_change_of_the_sink() {
    use self::Step::*;
    use self::steps::Doc::Note;
    let narrow = SetFilter { is_narrow: true };
    let redact = SetOutput { is_elsewhere: false, redacts: true };
    let leave = SetOutput { is_elsewhere: true, redacts: false };
    let pause = SetSink { is_enabled: false };
    let changes = [narrow, redact, leave, pause, Write(Note), Backfill, FailOver, DeleteFormation];
    let end = [SetSink { is_enabled: true }, SetFilter { is_narrow: false }, Backfill];
    for first in changes {
        for second in changes {
            let steps = [&[Write(Note), first, second, Erase(Note)][..], &end].concat();
            assert_eq!(run(&steps, &Mutex::default()), Ok(()), "{first:?}, {second:?}");
        }
    }
}

#[test]
fn responses_last_on_every_path_to_an_older_state() {
    use self::Step::*;
    use self::steps::Doc::Order;
    use self::steps::Log::{Readable, Unreadable};
    let rotate = Rotate { is_emergency: true };
    let release = Release { is_forced: false };
    let forced = Release { is_forced: true };
    let restore = Restore(9, Readable);
    let prepare = [Write(Order), TakeImage, BackUp, RestoreStandby];
    // These entries take the log index of the rotation far beyond the image's.
    let respond = [&[Renew(1); 20][..], &[Revoke(0), rotate, Erase(Order)]].concat();
    let paths: [&[Step]; 11] = [
        &[Recover(Readable)],
        &[Recover(Unreadable), RepairDestination],
        &[StartFromImage(Readable)],
        &[StartFromImage(Unreadable), FailOver, RepairDestination],
        &[StartFromImage(Readable), Renew(1), rotate, Renew(1), rotate],
        &[SwitchToStandby(Unreadable), release, RepairDestination, release],
        &[Restore(0, Unreadable), forced, RepairDestination],
        // A replacement that was a standby is no rehearsal.
        &[SwitchToStandby(Readable), release, Revoke(1), restore, release],
        &[restore, release, Revoke(1), SwitchToStandby(Readable), release],
        &[Rehearse { is_watched: true }, restore, release],
        &[Rehearse { is_watched: false }, restore, release, Decide],
    ];
    for path in paths {
        let steps = [&prepare, &respond[..], path, &[Connect(0), Connect(1), Renew(0)]].concat();
        assert_eq!(run(&steps, &Mutex::default()), Ok(()), "{path:?}");
    }
}

#[test]
fn responses_last_in_thousands_of_sequences() {
    explore(81, 2_000);
}
