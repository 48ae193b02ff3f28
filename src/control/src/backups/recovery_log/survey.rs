//! Compares what a scan has found with what the state expects.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use peat_gateway_host::problems::Diagnosis;
use peat_gateway_state::query::{
    expected_log, is_held, predecessors, recovery_destinations, requires_fips, restore_state,
};
use peat_gateway_state::record::{ExpectedLog, RecoveryLog as Content, RestoreState};
use peat_gateway_state::{ReadError, Reader, query};

use super::file::{self, Horizon, REWRITE_INTERVAL_MS};
use super::lineage::{self, ClusterId, Relation};
use super::missing::Source;
use super::scan::{FileState, Folder, Scanner};

/// What the state knows about its log.
pub(super) struct Expectation {
    pub cluster_id: ClusterId,
    pub version: u16,
    pub prefix: String,
    pub horizon: Horizon,
    pub is_held: bool,
    pub requires_fips: bool,
    outbound_allow: Option<String>,
    pub state: RestoreState,
    /// This cluster and its predecessors.
    pub known: Vec<ClusterId>,
    /// Where they have kept the log, oldest first.
    pub recorded: Vec<String>,
    backup: Option<ExpectedLog>,
    pub began_at: u64,
}

/// Returns the Unix time in ms at which this cluster went into service in place of another; 0 if it didn't.
pub(super) fn began_at(reader: &dyn Reader) -> Result<u64, ReadError> {
    let state = restore_state(reader)?;
    let restored_at = query::origin(reader)?.map_or(0, |origin| origin.restored_at);
    Ok(restored_at.max(state.arrived_at).max(state.released_at.unwrap_or(0)))
}

impl Expectation {
    /// Returns `None` if the cluster isn't initialized.
    pub(super) fn read(reader: &dyn Reader) -> Result<Option<Self>, ReadError> {
        let Some(settings) = query::settings(reader)? else { return Ok(None) };
        let mut known = predecessors(reader)?;
        known.push(settings.cluster_id);
        Ok(Some(Self {
            cluster_id: settings.cluster_id,
            version: settings.version,
            prefix: file::prefix(settings.seal_domain),
            horizon: Horizon::read(reader)?,
            is_held: is_held(reader)?,
            requires_fips: requires_fips(reader)?,
            outbound_allow: query::security_settings(reader)?.remove(query::OUTBOUND_ALLOW),
            state: restore_state(reader)?,
            known,
            recorded: recovery_destinations(reader)?,
            backup: expected_log(reader)?,
            began_at: began_at(reader)?,
        }))
    }

    /// Whether the state is known to be older than its log, so that every destination matters.
    pub(super) fn is_behind(&self) -> bool {
        self.is_held || self.state.awaits_log
    }

    /// Whether a log that was written at this Unix time in ms is one that the state waits for.
    pub(super) fn is_news(&self, written_at: u64) -> bool {
        self.state.awaits_log || (self.is_held && self.state.replayed_to < Some(written_at))
    }

    /// Returns a file's outbound list, if it replaced the one in the backup. The removal of a list is never replayed.
    pub(super) fn later_outbound_list<'f>(&self, file: &'f Content) -> Option<&'f str> {
        let is_later = self.is_held
            && self.is_news(file.written_at)
            && self.backup.is_some_and(|backup| backup.as_of <= file.written_at)
            && !self.precedes_move(file);
        let list = file.outbound_allow.as_deref();
        list.filter(|_| is_later && file.outbound_allow != self.outbound_allow)
    }

    /// Returns the destinations to scan. A cluster in service needs those of other nodes only once after it starts.
    pub(super) fn destinations(&self, own: Option<&Path>, scanner: &Scanner) -> Vec<PathBuf> {
        let is_needed = |path: &PathBuf| {
            Some(path.as_path()) != own
                && (self.is_behind() || !scanner.folders.get(path).is_some_and(Folder::is_replayed))
        };
        let others = self.recorded.iter().map(PathBuf::from).filter(is_needed);
        own.map(Path::to_owned).into_iter().chain(others).collect()
    }

    /// Returns why the scan may have missed records.
    pub(super) fn failure(&self, own: Option<&Path>, scanner: &Scanner) -> Option<Diagnosis> {
        let (cause, repair) = match self.unreadable(own, scanner) {
            Some(cause) => (cause, "make it readable with its key, or delete it if it is corrupt"),
            None => (
                self.absent(scanner)?,
                "put the latest .recovery/ in PEAT_BACKUP_DIR or, without one, in the directory DATA_DIR-recovery",
            ),
        };
        let cause = format!(
            "could not replay the recovery log, so this cluster may lack revocations, rotations and erasures: {cause}"
        );
        let remedy = if self.is_behind() {
            format!(
                "{repair}. If the log is gone, repeat those changes, and run `peat-gateway cluster release --force`"
            )
        } else {
            repair.to_owned()
        };
        Some(Diagnosis::new(cause, remedy))
    }

    fn unreadable(&self, own: Option<&Path>, scanner: &Scanner) -> Option<String> {
        // A cluster in service may have left a destination years ago.
        let matters = |path: &Path| self.is_behind() || Some(path) == own;
        scanner.folders.iter().filter(|(path, _)| matters(path)).find_map(|(path, folder)| {
            let path = path.display();
            let of_file = folder.files.iter().find_map(|(name, file)| match &file.state {
                FileState::Unreadable(why) => Some(format!(".recovery/{name} in {path}: {why}")),
                FileState::Read(_) | FileState::Obsolete => None,
            });
            folder.failure.as_ref().map(|why| format!("{path}: {why}")).or(of_file)
        })
    }

    /// Returns what shows that the latest log of the state's former cluster isn't among the files.
    fn absent(&self, scanner: &Scanner) -> Option<String> {
        let backup = self.backup.filter(|_| self.is_behind())?;
        let is_expected = |file: &&Content| file.cluster_id == backup.cluster_id;
        let files = || scanner.folders.values().flat_map(Folder::contents).filter(is_expected);
        let cluster = file::short_id(backup.cluster_id);
        let Some(written_at) = files().map(|file| file.written_at).max() else {
            let paths = scanner.folders.keys().map(|path| path.display().to_string());
            let paths = Vec::from_iter(paths).join(" or ");
            return Some(format!("there is no log of cluster {cluster} in {paths}"));
        };
        if written_at + 2 * REWRITE_INTERVAL_MS < backup.as_of {
            return Some("it was last written long before the backup".to_owned());
        }
        if let Some(latest) = self.recorded.last()
            && files()
                .all(|file| file.destinations.as_ref().is_some_and(|all| !all.contains(latest)))
        {
            return Some(format!(
                "cluster {cluster} continued it in {latest}, where it is missing"
            ));
        }
        // A surviving node's own file is as old as its disk, so it says nothing about what the others accepted.
        let is_empty = |path: &&String| {
            let folder = scanner.folders.get(Path::new(path));
            folder
                .into_iter()
                .flat_map(Folder::contents)
                .all(|one| one.cluster_id == self.cluster_id)
        };
        let empty = self.recorded.iter().find(is_empty)?;
        (!self.is_held && written_at <= backup.as_of)
            .then(|| format!("there is no log of cluster {cluster} in {empty}"))
    }

    /// Classifies the clusters that are neither this one nor its known predecessors. `is_complete` says whether every file was read.
    pub(super) fn others(
        &self,
        own: Option<&Path>,
        scanner: &Scanner,
        is_complete: bool,
    ) -> BTreeMap<ClusterId, Other> {
        let folders = scanner.folders.iter();
        let folders = folders.filter(|(path, _)| self.is_held || Some(path.as_path()) == own);
        let files = folders.flat_map(|(_, folder)| folder.contents());
        let mut lives = lineage::lives(files.filter(|file| !self.is_irrelevant(file)));
        let backup = self.backup.filter(|_| self.is_held);
        let relations = backup.map(|backup| lineage::classify(lives.clone(), &self.known, backup));
        lives.retain(|id, _| !self.known.contains(id));
        let classify = |id: &ClusterId| match relations.as_ref().and_then(|all| all.get(id)) {
            Some(Relation::Replacement) if !is_complete => Relation::Ambiguous,
            Some(relation) => *relation,
            None => Relation::Ambiguous,
        };
        let describe = |(id, life): (ClusterId, lineage::Life)| {
            (
                id,
                Other {
                    relation: classify(&id),
                    began_at: life.began_at,
                    written_at: life.written_at,
                },
            )
        };
        lives.into_iter().map(describe).collect()
    }

    /// Whether a file can neither add to this state nor be a sign of a rival.
    pub(super) fn is_irrelevant(&self, file: &Content) -> bool {
        let is_known = self.known.contains(&file.cluster_id);
        if self.precedes_move(file) && is_known {
            // A move loses nothing, and its source continues with other organizations.
            return !self.is_held || file.written_at > self.state.arrived_at;
        }
        // A cluster that was made before version 11 can't name all of its predecessors.
        let may_be_predecessor =
            self.state.predecessors.is_none() && file.written_at <= self.began_at;
        may_be_predecessor && !is_known && !self.is_held
    }

    pub(super) fn source(&self, file: &Content) -> Source {
        if file.cluster_id == self.cluster_id {
            Source::OwnCluster
        } else {
            Source::OtherCluster(file.written_at)
        }
    }

    /// Whether a file's cluster had the state before an organization was moved out of it.
    pub(super) fn precedes_move(&self, file: &Content) -> bool {
        file.began_at < self.state.arrived_at && file.cluster_id != self.cluster_id
    }
}

/// A cluster with a log at a destination, which isn't a known predecessor.
#[derive(Clone, Copy)]
pub(super) struct Other {
    pub relation: Relation,
    pub began_at: u64,
    pub written_at: u64,
}
