//! Applies the records of the recovery log that the state lacks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use peat_gateway_host::problems::Diagnosis;
use peat_gateway_state::command::ChangeRecovery;
use peat_gateway_state::outcome::code::VERSION_NOT_ENABLED;
use peat_gateway_state::query::{OUTBOUND_ALLOW, REQUIRE_FIPS};
use peat_gateway_state::record::{RecoveryLog as Content, Sighting};
use peat_gateway_state::{Actor, Envelope, Reader, query};

use super::lineage::ClusterId;
use super::missing::is_missing;
use super::plan::{Plan, Purpose};
use super::scan::{Access, FileState, Folder, Scanner};
use super::survey::{Expectation, Other};
use super::write::Destination;
use super::{file, propose};
use crate::audit::Checkpoints;
use crate::keys::Keys;
use crate::store::Store;
use crate::{Error, Kind};

/// Replays the log. Clones share the node's destination and progress.
#[derive(Clone)]
pub(crate) struct Replayer {
    pub(super) checkpoints: Checkpoints,
    destination: Arc<OnceLock<PathBuf>>,
    /// Unix time in ms at which the newest replayed file was written, or 0.
    read_to: Arc<AtomicU64>,
}

/// The result of reading the log.
#[derive(Default)]
pub(crate) struct Findings {
    /// Why the state may lack records. It blocks a release.
    pub failure: Option<Diagnosis>,
    /// What else an operator must know.
    pub(super) notice: Option<Diagnosis>,
    pub(super) destination: Destination,
}

impl Replayer {
    pub(crate) fn new(checkpoints: Checkpoints) -> Self {
        Self { checkpoints, destination: Arc::default(), read_to: Arc::default() }
    }

    pub(super) fn store(&self) -> &Store {
        &self.checkpoints.store
    }

    pub(super) fn set_destination(&self, destination: &Path) {
        self.destination.get_or_init(|| file::location(destination));
    }

    pub(super) fn is_in_directory(&self) -> bool {
        self.destination.get().is_some_and(|path| !file::is_url(path))
    }

    /// Returns the Unix time in ms up to which this process has read the log.
    pub(crate) fn read_to(&self) -> Option<u64> {
        Some(self.read_to.load(Ordering::Relaxed)).filter(|time| *time > 0)
    }

    /// Like [`Replayer::run`], but trusts no earlier scan.
    pub(crate) async fn run_once(&self, purpose: Purpose<'_>) -> Result<Findings, Error> {
        Box::pin(self.run(&mut Scanner::default(), purpose)).await
    }

    /// Reads the log, and replays the missing records of this cluster's lineage.
    ///
    /// # Errors
    /// The cluster is unavailable. Another call continues.
    pub(super) async fn run(
        &self,
        scanner: &mut Scanner,
        purpose: Purpose<'_>,
    ) -> Result<Findings, Error> {
        let own = self.destination.get().map(PathBuf::as_path);
        let local = Expectation::read(self.store().read_local().await?.reader())?;
        if local.is_none_or(|local| local.destinations(own, scanner).is_empty()) {
            return Ok(Findings::default());
        }
        let expected = Expectation::read(self.store().read_linearizable(0).await?.reader())?;
        let Some(expected) = expected.map(Arc::new) else { return Ok(Findings::default()) };
        let checkpoints = &self.checkpoints;
        let access = Access { checkpoints, prefix: &expected.prefix, horizon: expected.horizon };
        scanner.scan(&expected.destinations(own, scanner), &access).await;
        self.keep_missing(scanner, &expected).await?;

        let unread = expected.failure(own, scanner);
        let others = expected.others(own, scanner, unread.is_none());
        let plan = Plan::new(&expected, scanner, &others, purpose);
        let mut failure = unread.or_else(|| plan.describe_ambiguity());
        if !matches!(purpose, Purpose::Preview { .. }) {
            let rejected = self.apply(&expected, &plan, purpose).await?;
            failure = failure.or(rejected);
            if let Some(read_to) = plan.read_to {
                self.read_to.store(read_to, Ordering::Relaxed);
                if failure.is_none() {
                    self.finish(&expected, &plan, read_to).await?;
                }
            }
        }
        // What a held cluster finds says nothing about who was in service together.
        let folder = own.filter(|_| !expected.is_held).and_then(|own| scanner.folders.get(own));
        Ok(Findings {
            failure,
            notice: plan.describe_others(&expected),
            destination: folder.map(|folder| describe(folder, &others)).unwrap_or_default(),
        })
    }

    /// Removes from the scanned files all records that needn't be replayed.
    async fn keep_missing(
        &self,
        scanner: &mut Scanner,
        expected: &Arc<Expectation>,
    ) -> Result<(), Error> {
        if scanner.folders.values().flat_map(Folder::contents).all(|file| !file.has_records()) {
            return Ok(());
        }
        // Another node may have written its file from a later state than this node has.
        let snapshot = self.store().read_linearizable(0).await?;
        let mut taken = std::mem::take(scanner);
        let expected = Arc::clone(expected);
        let filtering = snapshot.read_long(move |reader| {
            for file in taken.folders.values_mut().flat_map(|folder| folder.files.values_mut()) {
                if let FileState::Read(content) = &mut file.state {
                    retain_missing(reader, &expected, content)?;
                }
            }
            Ok(taken)
        });
        *scanner = filtering.await?.value;
        Ok(())
    }

    /// Proposes the plan's records. Returns why one can't be applied.
    async fn apply(
        &self,
        expected: &Expectation,
        plan: &Plan<'_>,
        purpose: Purpose<'_>,
    ) -> Result<Option<Diagnosis>, Error> {
        if let Purpose::Release { actor, .. } = purpose {
            self.adopt(plan, actor).await?;
        }
        let store = self.store();
        let mut failure = None;
        // This comes first, so that the keys of the replayed rotations don't count as older than the requirement.
        if plan.lacks_fips_requirement {
            set_security(&self.checkpoints, REQUIRE_FIPS, "true").await?;
        }
        if let Some(list) = plan.outbound_allow {
            failure = rejection(set_security(&self.checkpoints, OUTBOUND_ALLOW, list).await)?;
        }
        for &(record, source) in &plan.records {
            if is_missing(store.read_local().await?.reader(), record, source)? {
                let change = ChangeRecovery::Replay(Box::new(record.for_version(expected.version)));
                failure = self.replay(change).await?.or(failure);
            }
        }
        for &record in &plan.access {
            if query::lacks_access_decision(store.read_local().await?.reader(), record)? {
                let change = ChangeRecovery::ReplayAccess(record.clone());
                failure = self.replay(change).await?.or(failure);
            }
        }
        Ok(failure)
    }

    /// Proposes a record. Returns why it is rejected, because one organization's record must not block the others'.
    async fn replay(&self, change: ChangeRecovery) -> Result<Option<Diagnosis>, Error> {
        rejection(propose(self.store(), self.store().node_actor(), change).await)
    }

    /// Makes the replayed clusters predecessors. Before the release, a replacement could still turn out to be a rehearsal.
    async fn adopt(&self, plan: &Plan<'_>, actor: &Actor) -> Result<(), Error> {
        for id in &plan.adopted {
            propose(self.store(), actor.clone(), ChangeRecovery::AddPredecessor(*id)).await?;
        }
        Ok(())
    }

    /// Records a complete replay in a state that was waiting for one.
    async fn finish(
        &self,
        expected: &Expectation,
        plan: &Plan<'_>,
        read_to: u64,
    ) -> Result<(), Error> {
        if !expected.is_news(read_to) {
            return Ok(());
        }
        let actor = self.store().node_actor();
        if expected.state.releases {
            self.adopt(plan, &actor).await?;
        }
        propose(self.store(), actor, ChangeRecovery::FinishReplay(read_to)).await
    }
}

/// Returns why a proposal was rejected. Fails if the cluster is unavailable, or the outcome is unknown.
fn rejection(proposed: Result<(), Error>) -> Result<Option<Diagnosis>, Error> {
    match proposed {
        Ok(()) => Ok(None),
        Err(error) if matches!(error.kind, Kind::Unavailable | Kind::UnknownOutcome) => Err(error),
        Err(error) => {
            let cause = format!("could not replay a record of the recovery log: {error}");
            let remedy = if error.code == VERSION_NOT_ENABLED {
                "run `peat-gateway cluster release`, which upgrades a restored cluster first, or finalize the upgrade"
            } else {
                "wait for the next attempt"
            };
            Ok(Some(Diagnosis::new(cause, remedy)))
        }
    }
}

async fn set_security(
    Checkpoints { store, keyring, .. }: &Checkpoints,
    name: &str,
    json: &str,
) -> Result<(), Error> {
    let changes = [(name.to_owned(), Some(json.to_owned()))].into();
    let command = Keys::new(store.clone(), keyring.clone()).security_command(changes).await?;
    store.propose_envelope(&Envelope::new(store.node_actor(), command)).await.map(drop)
}

fn retain_missing(
    reader: &dyn Reader,
    expected: &Expectation,
    file: &mut Content,
) -> Result<(), Error> {
    let source = expected.source(file);
    // A predecessor from which an organization has moved also knows about other organizations.
    let has_other_organizations = expected.precedes_move(file);
    for record in std::mem::take(&mut file.records) {
        let is_foreign =
            has_other_organizations && query::audit_head(reader, Some(&record.org_id))?.number == 0;
        if !is_foreign && is_missing(reader, &record, source)? {
            file.records.push(record);
        }
    }
    for record in file.access.take().into_iter().flatten() {
        if query::lacks_access_decision(reader, &record)? {
            file.access.get_or_insert_default().push(record);
        }
    }
    Ok(())
}

/// Returns what the writer needs to know about its destination.
fn describe(folder: &Folder, others: &BTreeMap<ClusterId, Other>) -> Destination {
    let sight = |(id, other): (&ClusterId, &Other)| Sighting {
        cluster_id: *id,
        written_at: other.written_at,
        saw_start: folder.appeared.contains(id),
    };
    let versions = folder.files.iter().map(|(name, file)| (name.clone(), file.version.clone()));
    Destination { versions: versions.collect(), sightings: others.iter().map(sight).collect() }
}
