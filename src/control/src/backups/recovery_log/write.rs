//! Writes this node's file of the recovery log.

use std::path::Path;

use peat_gateway_state::internal::{
    ChangeRecovery, RecoveryFact, RecoveryLog as Content, RecoveryRecord, is_held, lacks_record,
    recovery_destinations, recovery_records, restore_state,
};
use peat_gateway_state::{Reader, query};

use super::{RecoveryLog, file};
use crate::Error;

/// The name by which existing log filters select this module.
const LOG_TARGET: &str = "peat_gateway_control::recovery_log::write";

/// An unchanged file is written again after this many ms, so that a restore can tell it from an abandoned one.
pub(super) const REWRITE_INTERVAL_MS: u64 = 3_600_000;

impl RecoveryLog {
    /// Brings the file up to date. A held cluster writes none, because it may be a rehearsal.
    ///
    /// # Errors
    /// The destination, the key provider or the cluster is unavailable.
    pub async fn write(&mut self) -> Result<(), Error> {
        let Some(prefix) = self.prefix().await? else { return Ok(()) };
        let Some(destination) = self.destination.clone() else { return Ok(()) };
        let store = self.checkpoints.store.clone();
        let Some(Draft { mut content, seal_domain, is_held }) =
            store.read_local().await?.read_long(read).await?.value
        else {
            return Ok(());
        };
        // A backup may have a formation that is deleted before its records can be written, or afterward, so they stay.
        self.seen.extend(
            std::mem::take(&mut content.records).into_iter().map(|one| (identity(&one), one)),
        );
        if is_held {
            return Ok(());
        }
        let name =
            format!("{prefix}{:.8}-{}.log", hex::encode(content.cluster_id), store.node_id());
        let (earlier, written_at) = match &self.written {
            Some(written) => written,
            None => self.written.insert((self.begin(&destination, &name).await?, 0)),
        };
        for record in earlier {
            self.seen.entry(identity(record)).or_insert_with(|| record.clone());
        }
        let snapshot = store.read_local().await?;
        self.seen.retain(|_, record| !matches!(is_lifted(snapshot.reader(), record), Ok(true)));
        drop(snapshot);
        content.records = self.seen.values().cloned().collect();
        if content.records == *earlier
            && content.written_at.abs_diff(*written_at) < REWRITE_INTERVAL_MS
        {
            return Ok(());
        }
        let key = self
            .checkpoints
            .signing_key()
            .await?
            .ok_or_else(|| file::unavailable("the cluster has no signing key yet"))?;
        let sealed = file::seal(&content, &self.checkpoints.keyring, seal_domain, &key).await?;
        file::access(&destination, move |files| files.write(&name, &sealed)).await?;
        self.written = Some((content.records, content.written_at));
        Ok(())
    }

    /// Makes later backups expect the log, and returns the records that this node has written before its restart.
    async fn begin(&self, destination: &Path, name: &str) -> Result<Vec<RecoveryRecord>, Error> {
        let checkpoints = &self.checkpoints;
        let name = name.to_owned();
        if checkpoints.signing_key().await?.is_none() {
            let signed = checkpoints.sign(None).await;
            // Another node may have been faster.
            if query::audit_key(checkpoints.store.read_linearizable(0).await?.reader())?.is_none() {
                signed?;
            }
        }
        let location = match destination.to_string_lossy() {
            url if url.contains(":/") => url.into_owned(),
            _ => std::path::absolute(destination)
                .map_err(file::unavailable)?
                .to_string_lossy()
                .into_owned(),
        };
        if !recovery_destinations(checkpoints.store.read_local().await?.reader())?
            .contains(&location)
        {
            self.propose(ChangeRecovery::AddDestination(location)).await?;
        }
        let read = file::access(destination, move |files| {
            files
                .list()?
                .iter()
                .any(|(listed, _)| *listed == name)
                .then(|| files.read(&name))
                .transpose()
        });
        let Some(sealed) = read.await? else { return Ok(Vec::new()) };
        let content =
            file::open(&sealed, &checkpoints.keyring, checkpoints.signing_key().await?.as_ref())
                .await?;
        let content = content.inspect_err(|reason| {
            tracing::warn!(target: LOG_TARGET, %reason, "replacing this node's unreadable recovery log")
        });
        Ok(content.unwrap_or_default().records)
    }
}

/// The file's content according to the state, and what else a write needs from the same view.
struct Draft {
    content: Content,
    seal_domain: [u8; 16],
    is_held: bool,
}

fn read(reader: &dyn Reader) -> Result<Option<Draft>, Error> {
    let Some(settings) = query::settings(reader)? else { return Ok(None) };
    let restored_at = query::origin(reader)?
        .map_or(0, |origin| origin.restored_at)
        .max(restore_state(reader)?.arrived_at);
    let written_at = query::clock(reader)?.now.max(restored_at);
    let records = recovery_records(reader)?;
    Ok(Some(Draft {
        content: Content { written_at, records, cluster_id: settings.cluster_id, restored_at },
        seal_domain: settings.seal_domain,
        is_held: is_held(reader)?,
    }))
}

/// Whether an operator has lifted the revocation of a node ID by certifying a key for it. No other record is ever undone.
fn is_lifted(reader: &dyn Reader, record: &RecoveryRecord) -> Result<bool, Error> {
    Ok(matches!(record.fact, RecoveryFact::RevokedNode(_)) && lacks_record(reader, record)?)
}

/// What a record is about. A newer record about the same thing replaces it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Identity {
    mesh: String,
    rank: u8,
    subject: String,
}

fn identity(RecoveryRecord { org_id, app_id, mesh_id, fact }: &RecoveryRecord) -> Identity {
    let subject = match fact {
        RecoveryFact::Rotation(..) => String::new(),
        RecoveryFact::Reissue(certificate) => certificate.node_id.to_string(),
        RecoveryFact::Revocation(revocation) => revocation.subject.to_string(),
        RecoveryFact::RevokedNode(node) => node.to_string(),
        RecoveryFact::Erasure(document, _) => document.to_string(),
    };
    Identity { mesh: format!("{org_id}/{app_id}/{mesh_id}"), rank: fact.rank(), subject }
}
