//! What operators and the field do, and how often.

use proptest::prelude::*;

/// The number of devices.
pub(super) const DEVICES: usize = 3;
/// Maximum number of steps per sequence.
const STEPS_MAX: usize = 120;

/// A document, named after how its collection behaves. Its writer is the device with its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Doc {
    /// Has its full history, and no version field.
    Order,
    /// Each version is a new history, which a counter orders.
    Track,
    /// Like a track, but expires.
    Beacon,
    /// Has its full history, and expires when no device holds it.
    Cell,
    /// Each version is a new history, which nothing orders.
    Note,
    /// Each version is a new history, which a time orders.
    Fix,
}

impl Doc {
    pub(super) const ALL: [Self; 6] =
        [Self::Order, Self::Track, Self::Beacon, Self::Cell, Self::Note, Self::Fix];

    pub(super) fn key(self) -> &'static str {
        ["orders:1", "tracks:1", "beacons:1", "cells:1", "notes:1", "fixes:1"][self as usize]
    }

    pub(super) fn writer(self) -> usize {
        self as usize % DEVICES
    }

    pub(super) fn has_history(self) -> bool {
        matches!(self, Self::Order | Self::Cell)
    }
}

/// A formation's collection policies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Policies {
    #[default]
    None,
    /// As [`Doc`] describes them.
    Usual,
    /// The same, and every other collection is ignored.
    Exclusive,
}

/// What a cluster finds at the destination of the backups when it starts. It stays so until the next start or repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Log {
    Readable,
    Unreadable,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// The device gets a new key and enrolls with it. It keeps its documents.
    Enroll(usize),
    Renew(usize),
    Connect(usize),
    Disconnect(usize),
    Write(Doc),
    /// The first device passes its newer documents, and its revocations, to the second.
    Relay(usize, usize),
    CopyDisk(usize),
    ReturnWithOldDisk(usize),
    Revoke(usize),
    Rotate {
        is_emergency: bool,
    },
    FinishRotation,
    /// Confirms the devices that were never revoked.
    Confirm,
    SetPolicies(Policies),
    Erase(Doc),
    /// Chooses a diverged document's alternative, or its current version.
    Resolve {
        doc: Doc,
        takes_alternative: bool,
    },
    SetSink {
        is_enabled: bool,
    },
    SetFilter {
        is_narrow: bool,
    },
    /// Gives the sink one of two folders, and one of two redactions.
    SetOutput {
        is_elsewhere: bool,
        redacts: bool,
    },
    Backfill,
    RewindSink,
    TrimJournal,
    BackUp,
    /// Loses the site, and restores the backup that is this many behind the newest.
    Restore(usize, Log),
    Release {
        is_forced: bool,
    },
    /// Removes the logs of all rehearsals, and releases the cluster with all logs that remain.
    Decide,
    /// Restores the newest backup beside the running cluster, and leaves it held.
    RestoreStandby,
    /// Loses the site, and continues with the standby.
    SwitchToStandby(Log),
    /// Restores the newest backup with the real destination, releases it, and erases a document there.
    Rehearse {
        /// Whether the real cluster runs meanwhile.
        is_watched: bool,
    },
    /// Copies the gateway's disk. This is also the disk of a node that is cut off from here on.
    TakeImage,
    StartFromImage(Log),
    /// Loses the quorum, and runs `cluster recover` on the image.
    Recover(Log),
    RepairDestination,
    Move,
    DeleteFormation,
    DeleteOrganization,
    /// Creates the organization and the formation, if they don't exist.
    Create,
    FailOver,
    StopForADay,
    /// The leader's process is frozen for a day, and then continues.
    FreezeForADay,
    Wait {
        minutes: u64,
    },
}

impl Step {
    /// What every sequence starts with.
    pub(super) const SETUP: [Self; 8] = [
        Self::Create,
        Self::SetPolicies(Policies::Usual),
        Self::Enroll(0),
        Self::Enroll(1),
        Self::Enroll(2),
        Self::Connect(0),
        Self::Connect(1),
        Self::BackUp,
    ];
}

/// Returns sequences of steps. The weights keep the formation running for most of a sequence.
pub(super) fn steps() -> impl Strategy<Value = Vec<Step>> {
    let device = || 0..DEVICES;
    let doc = || prop::sample::select(&Doc::ALL[..]);
    let policies =
        prop::sample::select(&[Policies::Usual, Policies::Exclusive, Policies::None][..]);
    let log = || prop::sample::select(&[Log::Readable, Log::Unreadable][..]);
    let step = prop_oneof![
        40 => doc().prop_map(Step::Write),
        30 => device().prop_map(Step::Connect),
        10 => device().prop_map(Step::Disconnect),
        12 => (device(), device()).prop_map(|(from, to)| Step::Relay(from, to)),
        6 => device().prop_map(Step::Enroll),
        10 => device().prop_map(Step::Renew),
        3 => device().prop_map(Step::CopyDisk),
        3 => device().prop_map(Step::ReturnWithOldDisk),
        4 => device().prop_map(Step::Revoke),
        4 => any::<bool>().prop_map(|is_emergency| Step::Rotate { is_emergency }),
        3 => Just(Step::FinishRotation),
        3 => Just(Step::Confirm),
        3 => policies.prop_map(Step::SetPolicies),
        10 => doc().prop_map(Step::Erase),
        4 => (doc(), any::<bool>()).prop_map(|(doc, takes_alternative)| Step::Resolve { doc, takes_alternative }),
        4 => any::<bool>().prop_map(|is_enabled| Step::SetSink { is_enabled }),
        5 => any::<bool>().prop_map(|is_narrow| Step::SetFilter { is_narrow }),
        3 => any::<(bool, bool)>().prop_map(|(is_elsewhere, redacts)| Step::SetOutput { is_elsewhere, redacts }),
        8 => Just(Step::Backfill),
        2 => Just(Step::RewindSink),
        1 => Just(Step::TrimJournal),
        6 => Just(Step::BackUp),
        5 => (0..3_usize, log()).prop_map(|(age, log)| Step::Restore(age, log)),
        24 => any::<bool>().prop_map(|is_forced| Step::Release { is_forced }),
        5 => Just(Step::Decide),
        3 => Just(Step::RestoreStandby),
        3 => log().prop_map(Step::SwitchToStandby),
        3 => any::<bool>().prop_map(|is_watched| Step::Rehearse { is_watched }),
        6 => Just(Step::TakeImage),
        4 => log().prop_map(Step::StartFromImage),
        2 => log().prop_map(Step::Recover),
        16 => Just(Step::RepairDestination),
        2 => Just(Step::Move),
        1 => Just(Step::DeleteFormation),
        1 => Just(Step::DeleteOrganization),
        10 => Just(Step::Create),
        3 => Just(Step::FailOver),
        2 => Just(Step::StopForADay),
        1 => Just(Step::FreezeForADay),
        6 => (1..16_u64).prop_map(|minutes| Step::Wait { minutes }),
    ];
    prop::collection::vec(step, 1..=STEPS_MAX)
}
