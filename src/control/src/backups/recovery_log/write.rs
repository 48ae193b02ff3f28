//! Writes this node's file of the recovery log.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use peat_gateway_backup::SideFile;
use peat_gateway_crypto::sha256;
use peat_gateway_state::command::ChangeRecovery;
use peat_gateway_state::query::{
    is_held, lacks_record, recovery_destinations, recovery_records, requires_fips, restore_state,
};
use peat_gateway_state::record::{
    AccessDecision, AccessSubject, RecoveryFact, RecoveryLog as Content, RecoveryRecord, Sighting,
};
use peat_gateway_state::{Reader, query};

use super::file::{self, Horizon, REWRITE_INTERVAL_MS};
use super::missing::{Source, is_missing};
use super::{propose, survey};
use crate::Error;
use crate::audit::Checkpoints;

/// Maximum number of other clusters that a file names. A new one evicts the oldest.
const SIGHTINGS_MAX: usize = 64;

/// What a scan has found at this node's destination.
#[derive(Clone, Default)]
pub(super) struct Destination {
    /// The version of each file, by name.
    pub versions: BTreeMap<String, String>,
    pub sightings: Vec<Sighting>,
}

pub(super) struct Writer {
    checkpoints: Checkpoints,
    destination: PathBuf,
    /// The records that the file and the state have had. A backup may have a formation that is deleted before its records
    /// can be written, or afterward, so they stay.
    records: Records,
    /// The latest record about each role and person that the file or the state has had.
    access: BTreeMap<AccessSubject, AccessDecision>,
    sightings: Vec<Sighting>,
    /// Whether this process has seen its destination in the state. Those of other nodes may evict it later.
    is_registered: bool,
    /// `None` until this process has written the file.
    written: Option<Written>,
}

type Records = BTreeMap<Identity, RecoveryRecord>;

struct Written {
    name: String,
    /// The version that the destination reported afterward. `None` if the file was already gone.
    version: Option<String>,
    content: Content,
    keys: Keys,
}

/// Changes when a key rotation begins, and when it has rewrapped the secrets in the records.
#[derive(PartialEq, Eq)]
struct Keys {
    active: String,
    rewrap_index: Option<u64>,
    rewrapped_at: Option<u64>,
}

impl Writer {
    pub(super) fn new(checkpoints: Checkpoints, destination: &Path) -> Self {
        Self {
            checkpoints,
            destination: file::location(destination),
            records: Records::new(),
            access: BTreeMap::new(),
            sightings: Vec::new(),
            is_registered: false,
            written: None,
        }
    }

    pub(super) fn destination(&self) -> &Path {
        &self.destination
    }

    /// Whether the file is in place, and up to date in everything that changes without waking the writer.
    pub(super) async fn is_current(&self, found: &Destination) -> bool {
        let Some(written) = &self.written else { return true };
        let Ok(snapshot) = self.checkpoints.store.read_local().await else { return false };
        let reader = snapshot.reader();
        written.is_stored_as(found.versions.get(&written.name))
            && merged(&self.sightings, &found.sightings) == self.sightings
            && self.keys(reader).is_ok_and(|keys| keys == written.keys)
            && recovery_destinations(reader).ok() == written.content.destinations
    }

    /// Brings the file up to date. A held cluster writes none, because it may be a rehearsal.
    pub(super) async fn write(&mut self, found: &Destination) -> Result<(), Error> {
        let store = self.checkpoints.store.clone();
        let settings = query::settings(store.read_local().await?.reader())?;
        let Some(settings) = settings else {
            return Ok(());
        };
        let keys = self.keys(store.read_local().await?.reader())?;
        let mut content = self.merge(Content::default()).await?;
        if is_held(store.read_local().await?.reader())? {
            return Ok(());
        }
        self.sightings = merged(&self.sightings, &found.sightings);
        self.register().await?;
        let prefix = file::prefix(settings.seal_domain);
        let name = file::name(&prefix, settings.cluster_id, &store.node_id());
        let stored = self.find(&name).await?;
        let version = stored.as_ref().map(|one| &one.version);
        let is_in_place = self.written.as_ref().is_some_and(|one| one.is_stored_as(version));
        if let Some(stored) = stored.filter(|_| !is_in_place)
            && let Some(earlier) = self.read_earlier(stored, &prefix, settings.cluster_id).await?
        {
            self.sightings =
                merged(&self.sightings, earlier.sightings.as_deref().unwrap_or_default());
            content = self.merge(earlier).await?;
        }
        content.cluster_id = settings.cluster_id;
        content.sightings = Some(self.sightings.clone());
        content.destinations = Some(recovery_destinations(store.read_local().await?.reader())?);
        if is_in_place && self.written.as_ref().is_some_and(|one| one.is_same(&content, &keys)) {
            return Ok(());
        }
        let key = self.checkpoints.signing_key().await?;
        let key = key.ok_or_else(|| file::unavailable("the cluster has no signing key yet"))?;
        let keyring = &self.checkpoints.keyring;
        let sealed = file::seal(&content, keyring, settings.seal_domain, &key).await?;
        self.store(name.clone(), sealed).await?;
        let version = self.find(&name).await?.map(|stored| stored.version);
        self.written = Some(Written { name, version, content, keys });
        Ok(())
    }

    fn keys(&self, reader: &dyn Reader) -> Result<Keys, Error> {
        let rewrap = query::key_rewrap(reader)?;
        Ok(Keys {
            active: self.checkpoints.keyring.sealing_key().to_owned(),
            rewrap_index: rewrap.as_ref().map(|rewrap| rewrap.index),
            rewrapped_at: rewrap.and_then(|rewrap| rewrap.finished_at),
        })
    }

    /// Adds the records of an earlier file and those of the state. Returns all records, with the times of that state.
    async fn merge(&mut self, earlier: Content) -> Result<Content, Error> {
        let mut records = self.records.clone();
        let mut access = self.access.clone();
        let snapshot = self.checkpoints.store.read_local().await?;
        let merging = snapshot.read_long(move |reader| {
            merge(reader, &mut records, earlier.records)?;
            for record in
                earlier.access.into_iter().flatten().chain(query::access_decisions(reader)?)
            {
                if access.get(&record.subject).is_none_or(|known| known.order < record.order) {
                    access.insert(record.subject.clone(), record);
                }
            }
            let began_at = survey::began_at(reader)?;
            let content = Content {
                written_at: query::clock(reader)?.now.max(began_at),
                records: records.values().cloned().collect(),
                access: (!access.is_empty()).then(|| access.values().cloned().collect()),
                began_at,
                requires_fips: requires_fips(reader)?.then_some(true),
                outbound_allow: query::security_settings(reader)?.remove(query::OUTBOUND_ALLOW),
                ..Content::default()
            };
            Ok((records, access, content))
        });
        let (records, access, content) = merging.await?.value;
        self.records = records;
        self.access = access;
        Ok(content)
    }

    /// Makes later backups expect the log.
    async fn register(&mut self) -> Result<(), Error> {
        let checkpoints = &self.checkpoints;
        let store = &checkpoints.store;
        if query::audit_key(store.read_local().await?.reader())?.is_none() {
            let signed = checkpoints.sign(None).await;
            // Another node may have been faster.
            if query::audit_key(store.read_linearizable(0).await?.reader())?.is_none() {
                signed?;
            }
        }
        // A recovered cluster first looks for its predecessor's log in the destinations that it has inherited.
        if self.is_registered || restore_state(store.read_local().await?.reader())?.awaits_log {
            return Ok(());
        }
        let location = self.destination.to_string_lossy().into_owned();
        if !recovery_destinations(store.read_local().await?.reader())?.contains(&location) {
            propose(store, store.node_actor(), ChangeRecovery::AddDestination(location)).await?;
        }
        self.is_registered = true;
        Ok(())
    }

    async fn find(&self, name: &str) -> Result<Option<SideFile>, Error> {
        let listed = file::access(&self.destination, |files| files.entries()).await?;
        Ok(listed.into_iter().find(|one| one.name == name))
    }

    async fn store(&self, name: String, bytes: Vec<u8>) -> Result<(), Error> {
        file::access(&self.destination, move |files| files.write(&name, &bytes)).await
    }

    /// Reads a file that has this node's name, but that this process didn't write.
    async fn read_earlier(
        &self,
        stored: SideFile,
        prefix: &str,
        cluster_id: [u8; 16],
    ) -> Result<Option<Content>, Error> {
        let checkpoints = &self.checkpoints;
        let SideFile { name, modified_at, .. } = stored;
        let sealed = file::access(&self.destination, move |files| files.read(&name)).await?;
        let key = checkpoints.signing_key().await?;
        let reason = match file::open(&sealed, &checkpoints.keyring, key.as_ref()).await? {
            Ok(content) => return Ok(Some(content)),
            Err(reason) => reason,
        };
        let horizon = Horizon::read(checkpoints.store.read_local().await?.reader())?;
        if self.written.is_none() && !horizon.covers(modified_at, &reason) {
            // It may be the only copy of what a rolled-back disk lacks. The replay keeps trying it, and reports it.
            let digest = format!("{:.16}", hex::encode(sha256::digest(&sealed)));
            self.store(file::name(prefix, cluster_id, &digest), sealed).await?;
        }
        tracing::warn!(%reason, "replacing this node's unreadable recovery log");
        Ok(None)
    }
}

impl Written {
    /// Whether the destination's file, which has this `version` unless it is missing, is the one that was written.
    fn is_stored_as(&self, version: Option<&String>) -> bool {
        version.is_some() && version == self.version.as_ref()
    }

    fn is_same(&self, new: &Content, keys: &Keys) -> bool {
        let old = &self.content;
        old.records == new.records
            && old.access == new.access
            && old.sightings == new.sightings
            && old.destinations == new.destinations
            && old.requires_fips == new.requires_fips
            && old.outbound_allow == new.outbound_allow
            && old.written_at.abs_diff(new.written_at) < REWRITE_INTERVAL_MS
            && self.keys == *keys
    }
}

/// Adds records, so that of two about the same thing the newer one stays. The state's is newer unless it is yet to replay the other.
fn merge(
    reader: &dyn Reader,
    records: &mut Records,
    earlier: Vec<RecoveryRecord>,
) -> Result<(), Error> {
    let is_ahead = |record: &RecoveryRecord| is_missing(reader, record, Source::OwnCluster);
    for record in earlier {
        let identity = identity(&record);
        if !records.contains_key(&identity) || is_ahead(&record)? {
            records.insert(identity, record);
        }
    }
    let mut current = Records::new();
    for record in recovery_records(reader)? {
        current.insert(identity(&record), record);
    }
    for (identity, old) in std::mem::replace(records, current) {
        let is_kept = match records.get(&identity) {
            Some(new) => *new != old && is_ahead(&old)?,
            // An operator can lift the revocation of a node ID. No other record is ever undone.
            None if matches!(old.fact, RecoveryFact::RevokedNode(_)) => {
                !lacks_record(reader, &old)? || is_ahead(&old)?
            }
            None => true,
        };
        if is_kept {
            records.insert(identity, old);
        }
    }
    Ok(())
}

/// Returns the `known` sightings, updated with the `new` ones.
fn merged(known: &[Sighting], new: &[Sighting]) -> Vec<Sighting> {
    let mut all = known.to_vec();
    for sighting in new.iter().take(SIGHTINGS_MAX) {
        match all.iter_mut().find(|one| one.cluster_id == sighting.cluster_id) {
            Some(one) => {
                one.written_at = one.written_at.max(sighting.written_at);
                one.saw_start |= sighting.saw_start;
            }
            None => all.push(*sighting),
        }
    }
    all.drain(..all.len().saturating_sub(SIGHTINGS_MAX));
    all
}

/// What a record is about. A newer record about the same thing replaces it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Identity {
    mesh: String,
    rank: u8,
    subject: String,
}

fn identity(RecoveryRecord { org_id, app_id, mesh_id, fact, .. }: &RecoveryRecord) -> Identity {
    let subject = match fact {
        RecoveryFact::Rotation(..) => String::new(),
        RecoveryFact::Reissue(certificate) => certificate.node_id.to_string(),
        RecoveryFact::Revocation(revocation) => revocation.subject.to_string(),
        RecoveryFact::RevokedNode(node) => node.to_string(),
        RecoveryFact::Erasure(document, _) => document.to_string(),
    };
    Identity { mesh: format!("{org_id}/{app_id}/{mesh_id}"), rank: fact.rank(), subject }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_that_was_removed_as_soon_as_it_was_written_is_not_in_place() {
        let written = |version| Written {
            name: String::new(),
            version,
            content: Content::default(),
            keys: Keys { active: String::new(), rewrap_index: None, rewrapped_at: None },
        };
        let version = "1".to_owned();
        assert!(written(Some(version.clone())).is_stored_as(Some(&version)));
        assert!(!written(Some(version)).is_stored_as(None));
        assert!(!written(None).is_stored_as(None));
    }
}
