//! Named steps of storage operations, so that a crash test can kill the process between any two.
//!
//! `step!(LogSynced);` marks the point right after a step. In this crate's unit tests the macro
//! counts hits, and kills the process at the hit that a test chose (see `tests::steps`). In every
//! other build the macro expands to nothing.

/// Marks the point after a step: `step!(Name)`. With `step!(Name, half)`, a process that is about to be
/// killed here first evaluates `half`, which simulates a partially completed call.
macro_rules! step {
    ($name:ident) => {
        #[cfg(test)]
        $crate::store::steps::reached($crate::store::steps::Step::$name, || {});
    };
    ($name:ident, $half:expr) => {
        #[cfg(test)]
        $crate::store::steps::reached($crate::store::steps::Step::$name, || drop($half));
    };
}
pub(super) use step;

/// Injects a fault that a test must detect: runs the given block if the test enabled this fault.
macro_rules! fault {
    ($name:ident, $doing:expr) => {
        #[cfg(test)]
        if $crate::store::steps::is_injected(stringify!($name)) {
            $doing
        }
    };
}
pub(super) use fault;

#[cfg(test)]
pub(super) use registry::{FAULT, KILL_AT, Step, hits, is_injected, reached};

#[cfg(test)]
mod registry {
    use std::collections::BTreeMap;
    use std::sync::{Mutex, OnceLock, PoisonError};

    macro_rules! steps {
        ($($name:ident)*) => {
            /// The step that has just completed.
            #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
            pub(in crate::store) enum Step { $($name,)* }

            impl Step {
                pub(in crate::store) const ALL: &[Step] = &[$(Step::$name,)*];
            }
        };
    }

    steps! {
        // Opening a directory.
        DirectoryLocked FormatTemporary FormatRenamed FormatWritten SnapshotFolderMade DatabaseOpened
        MarkCreated IdentityWritten IdentitySynced StateColumnCreated LogSettled MarkSettled
        StrayFileRemoved
        // The log and the vote.
        AppendWritten VoteWritten VoteKept TruncateAllowed TruncateWritten
        PurgeWritten SegmentMade WalSynced SegmentsWritten SegmentsSynced
        // The flusher.
        JobsTaken HalfWritten LogSynced MarkRecorded MarkSynced JobDone LastSync
        // The state.
        ApplyWritten ApplyPublished ApplyAnnounced RowsPersisted AdoptWritten AdoptSynced
        // Receiving and installing a snapshot.
        InstallFolderMade
        InstallColumnCreated InstallTableBegun InstallTableFinished InstallTableLoaded
        InstallFolderRemoved SwitchWritten SwitchSynced InstallPublished ColumnDropped
    }

    /// `NAME:HIT`: kills the process when the step is reached for the HIT-th time.
    pub(in crate::store) const KILL_AT: &str = "PEAT_STORE_TEST_KILL_AT";

    /// Names the fault to inject into the process.
    pub(in crate::store) const FAULT: &str = "PEAT_STORE_TEST_FAULT";

    static HITS: Mutex<BTreeMap<Step, u64>> = Mutex::new(BTreeMap::new());

    pub(in crate::store) fn reached(step: Step, half: impl FnOnce()) {
        static PLAN: OnceLock<Option<(Step, u64)>> = OnceLock::new();
        let plan = PLAN.get_or_init(|| std::env::var(KILL_AT).ok().map(|text| parse(&text)));
        let hits = {
            let mut all = HITS.lock().unwrap_or_else(PoisonError::into_inner);
            let hits = all.entry(step).or_default();
            *hits += 1;
            *hits
        };
        if *plan == Some((step, hits)) {
            half();
            let own = rustix::process::getpid();
            rustix::process::kill_process(own, rustix::process::Signal::KILL).unwrap();
            // The signal kills all threads, but possibly not before this one's next instruction.
            loop {
                std::thread::park();
            }
        }
    }

    /// Returns the number of times that each step has been reached.
    pub(in crate::store) fn hits() -> BTreeMap<Step, u64> {
        HITS.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(in crate::store) fn is_injected(fault: &str) -> bool {
        static INJECTED: OnceLock<Option<String>> = OnceLock::new();
        INJECTED.get_or_init(|| std::env::var(FAULT).ok()).as_deref() == Some(fault)
    }

    fn parse(text: &str) -> (Step, u64) {
        let (name, hit) = text.split_once(':').expect("NAME:HIT");
        let step =
            Step::ALL.iter().find(|step| format!("{step:?}") == name).expect("a step's name");
        (*step, hit.parse().expect("a number"))
    }
}
