//! An in-memory single-node cluster: rows, a state hash, and entries applied sequentially.

pub(crate) mod enroll;
pub(crate) mod make;

pub(crate) use peat_gateway_state::MemoryRows as Rows;
use peat_gateway_state::apply::{ApplyError, Overlay};
use peat_gateway_state::command::{ClaimEpoch, Fence, InitializeCluster};
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::ids::{Epoch, NodeId};
use peat_gateway_state::record::{AuditEntry, ClusterSettings, OrganizationRow};
use peat_gateway_state::space::Space;
use peat_gateway_state::{
    Applied, Command, EntryPosition, Envelope, Outcome, VERSION, apply, codec, query,
};

/// Leaves rows out of a comparison.
pub(crate) trait Without {
    /// Returns a copy without some key spaces. Omitting `AuditHead` also strips the chain heads from
    /// organization rows.
    fn without(&self, spaces: &[Space]) -> Self;
}

impl Without for Rows {
    fn without(&self, spaces: &[Space]) -> Self {
        let mut rows = self.clone();
        rows.retain(|(space, _), _| !spaces.contains(space));
        if spaces.contains(&Space::AuditHead) {
            for (_, value) in
                rows.iter_mut().filter(|((space, _), _)| *space == Space::Organization)
            {
                let row: OrganizationRow =
                    codec::decode_exact(value).expect("an organization's row");
                *value = codec::encode(&row.organization);
            }
        }
        rows
    }
}

/// A state with its log.
#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) rows: Rows,
    pub(crate) hash: StateHash,
    pub(crate) log: Vec<(EntryPosition, Vec<u8>)>,
    pub(crate) term: u64,
    pub(crate) epoch: Option<Epoch>,
    pub(crate) now: u64,
}

impl Cluster {
    /// A state without any row.
    pub(crate) fn empty() -> Self {
        Self {
            rows: Rows::default(),
            hash: StateHash::default(),
            log: Vec::new(),
            term: 1,
            epoch: None,
            now: 1_000_000,
        }
    }

    /// A state with settings and an epoch.
    pub(crate) fn new() -> Self {
        Self::new_at(VERSION)
    }

    /// Returns a cluster of the given version, initialized and with a claimed epoch.
    pub(crate) fn new_at(version: u16) -> Self {
        let mut cluster = Self::empty();
        cluster.initialize_at(version);
        cluster.claim();
        cluster
    }

    /// A state with the organization `acme`, its formation `alpha` and its file sink `S1`.
    pub(crate) fn with_acme() -> Self {
        Self::with_acme_at(VERSION)
    }

    /// Returns a cluster of the given version with organization `acme`, a formation and a sink.
    pub(crate) fn with_acme_at(version: u16) -> Self {
        let mut cluster = Self::new_at(version);
        cluster.done(make::create_organization("acme"));
        cluster.done(make::create_formation("acme", "alpha", "00000001"));
        cluster.done(make::create_sink("acme", "S1"));
        cluster
    }

    /// Writes the initial settings.
    pub(crate) fn initialize(&mut self) -> Applied {
        self.initialize_at(VERSION)
    }

    /// Writes the initial settings for a cluster of this version.
    pub(crate) fn initialize_at(&mut self, version: u16) -> Applied {
        let settings = ClusterSettings { version, ..make::settings() };
        self.send(Command::InitializeCluster(InitializeCluster { term: self.term, settings }))
    }

    /// Claims an epoch in the current term.
    pub(crate) fn claim(&mut self) -> Applied {
        let claim = ClaimEpoch { term: self.term, node: NodeId(7) };
        let applied = self.send(Command::ClaimEpoch(claim));
        if let Outcome::EpochClaimed(epoch) = applied.outcome {
            self.epoch = Some(epoch);
        }
        applied
    }

    /// Returns the fence of the current term and epoch.
    pub(crate) fn fence(&self) -> Fence {
        Fence { term: self.term, epoch: self.epoch }
    }

    /// Applies a command of the default actor.
    pub(crate) fn send(&mut self, command: Command) -> Applied {
        self.send_envelope(&Envelope::new(make::actor("admin"), command))
    }

    /// Applies an envelope as the next entry.
    pub(crate) fn send_envelope(&mut self, envelope: &Envelope) -> Applied {
        self.apply_bytes(codec::encode(envelope)).expect("the envelope is valid")
    }

    /// Applies a command that must succeed.
    #[track_caller]
    pub(crate) fn done(&mut self, command: Command) -> Applied {
        let applied = self.send(command.clone());
        if let Outcome::Rejected(rejection) = &applied.outcome {
            panic!("{command:?} was rejected: {rejection:?}");
        }
        applied
    }

    /// Applies a command that must be rejected; returns the code.
    #[track_caller]
    pub(crate) fn rejected(&mut self, command: Command) -> String {
        match self.send(command.clone()).outcome {
            Outcome::Rejected(rejection) => rejection.code,
            outcome => panic!("{command:?} was not rejected: {outcome:?}"),
        }
    }

    /// Returns the newest entry in the audit chain of `acme`.
    pub(crate) fn last_audit_entry(&self) -> AuditEntry {
        let org = make::org("acme");
        let head = query::audit_head(&self.rows, Some(&org)).expect("rows in memory are read");
        let entry = query::audit_entry(&self.rows, Some(&org), head.number);
        entry.expect("rows in memory are read").expect("the chain has an entry")
    }

    /// The index that the next entry gets.
    pub(crate) fn next_index(&self) -> u64 {
        self.log.len() as u64 + 1
    }

    /// Applies bytes as the next entry, in a batch of its own. An unknown envelope changes nothing.
    pub(crate) fn apply_bytes(&mut self, envelope: Vec<u8>) -> Result<Applied, ApplyError> {
        let position =
            EntryPosition { index: self.next_index(), term: self.term, time_ms: self.now };
        let mut overlay = Overlay::new(&self.rows);
        let applied = apply(&mut overlay, &position, &envelope)?;
        let changes = overlay.finish(&mut self.hash);
        self.rows.write(changes);
        self.log.push((position, envelope));
        Ok(applied)
    }
}

/// Applies a log in batches, cycling through `sizes` for the batch sizes.
pub(crate) fn replay(log: &[(EntryPosition, Vec<u8>)], sizes: &[usize]) -> (Rows, StateHash) {
    let mut rows = Rows::default();
    let mut hash = StateHash::default();
    let mut sizes = sizes.iter().cycle();
    let mut left = log;
    while !left.is_empty() {
        let size = sizes.next().copied().unwrap_or(1).clamp(1, left.len());
        let (batch, rest) = left.split_at(size);
        let mut overlay = Overlay::new(&rows);
        for (position, envelope) in batch {
            apply(&mut overlay, position, envelope).expect("the entry was applied before");
        }
        let changes = overlay.finish(&mut hash);
        rows.write(changes);
        left = rest;
    }
    (rows, hash)
}
