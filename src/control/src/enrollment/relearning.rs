//! Recovers the certificates and revocations that a restored cluster's backup lacks (ADR 0007).
//!
//! Both are documents in the mesh, and both carry the authority's signature. Any device can write a document, so one
//! without a valid signature is ignored.

use std::collections::HashMap;

use peat_gateway_auth::service::expiry_time;
use peat_gateway_mesh::announcement::{CERTIFICATES, REVOCATIONS, SignedRevocation};
use peat_gateway_mesh::frame::Frame;
use peat_gateway_state::command::{Command, Relearn, Relearned};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId, PublicKey};
use peat_gateway_state::record::Revocation;
use peat_gateway_state::{Envelope, Reader, query};
use serde_json::Value;

use super::admission::dry_run;
use super::adoption::{DOCUMENT_BYTES_MAX, content, published};
use super::authority::EncryptedGenesis;
use super::{Enrollment, FormationRef, node_id};
use crate::{Error, Kind};

/// Maximum number of documents that one pass reads. The next pass continues.
const DOCUMENTS_PER_PASS_MAX: usize = 256;

impl Enrollment {
    /// Returns whether the cluster relearns from its meshes, according to this node's state.
    pub async fn relearns(&self) -> bool {
        let Ok(snapshot) = self.store.read_local().await else { return false };
        let Ok(now) = expiry_time(snapshot.reader()) else { return false };
        matches!(query::relearning_since(snapshot.reader(), now), Ok(Some(_)))
    }

    /// Returns the frames that announce revocations with the authority's signature.
    ///
    /// # Errors
    /// `not_found`, `key_provider_unavailable`.
    pub async fn sign_revocations(
        &self,
        formation: (&OrgId, &AppId),
        revocations: Vec<Revocation>,
    ) -> Result<Vec<Frame>, Error> {
        let (org, app) = formation;
        let sealed = self.encrypted_genesis(org, app).await?;
        let signing = self.authority.with_genesis(sealed, None, move |genesis, _| {
            let announce = |Revocation { subject, node_id, reason, revoked_at, .. }| {
                SignedRevocation::new(subject.0, node_id.to_string(), reason, revoked_at)
                    .announce(genesis)
            };
            Ok(revocations.into_iter().map(announce).collect())
        });
        signing.await
    }

    /// Stores the revocation in a document, if it is news and the formation's authority has signed it.
    ///
    /// # Errors
    /// `not_found`, `key_provider_unavailable`.
    pub async fn relearn_revocation(
        &self,
        ids: (&OrgId, &AppId),
        document: &Value,
    ) -> Result<(), Error> {
        let (org, app) = ids;
        let sealed = self.encrypted_genesis(org, app).await?;
        let document = document.clone();
        let verifying = self.authority.with_genesis(sealed, None, move |_, mesh| {
            Ok(SignedRevocation::verified(&document, &mesh.mesh_id, &mesh.authority.0))
        });
        let Some(found) = verifying.await? else { return Ok(()) };
        let revocation = Relearned::Revocation {
            subject: PublicKey(found.subject_key),
            node_id: node_id(&found.node_id)?,
            revoked_at: found.timestamp_ms,
            reason: found.reason,
        };
        let command = Command::Relearn(Relearn::new((org.clone(), app.clone()), revocation));
        let envelope = Envelope::new(self.store.node_actor(), command);
        // Every device may hold the revocation, and each rejection by `apply` would stay in the audit log.
        if dry_run(&self.store.read_local().await?, &envelope).is_ok() {
            self.store.propose_envelope(&envelope).await?;
        }
        Ok(())
    }

    /// Relearns from the journaled documents that have changed since they were last `seen`, revocations first.
    ///
    /// # Errors
    /// The cluster or its key provider is unavailable. The next call continues.
    pub async fn relearn_journaled(
        &self,
        ids: (&OrgId, &AppId),
        seen: &mut HashMap<DocumentKey, u64>,
    ) -> Result<(), Error> {
        let (org, app) = ids;
        let org_id = org.clone();
        let app_id = app.clone();
        let known = seen.clone();
        let read = move |reader: &dyn Reader| changed(reader, &org_id, &app_id, &known);
        for ChangedDocument { key, sequence, document } in
            self.store.read_local().await?.read_long(read).await?.value
        {
            let (collection, subject) = key.as_str().split_once(':').unwrap_or_default();
            let certificate =
                PublicKey::from_hex(subject).and_then(|key| published(&document, key));
            let result = match certificate {
                _ if collection == REVOCATIONS => {
                    self.relearn_revocation((org, app), &document).await
                }
                Some(certificate) => self.adopt((org, app), &certificate, ("", "")).await,
                None => Ok(()),
            };
            match result {
                Err(error)
                    if matches!(
                        error.kind,
                        Kind::Unavailable | Kind::UnknownOutcome | Kind::NoSpace
                    ) =>
                {
                    return Err(error);
                }
                Err(error) => {
                    tracing::debug!(%org, %app, %key, %error, "nothing to relearn from a document")
                }
                Ok(()) => {}
            }
            seen.insert(key, sequence);
        }
        Ok(())
    }

    async fn encrypted_genesis(&self, org: &OrgId, app: &AppId) -> Result<EncryptedGenesis, Error> {
        let scope = FormationRef::new(org.clone(), app.clone());
        let snapshot = self.store.read_local().await?;
        EncryptedGenesis::of(&scope, &scope.formation(&snapshot)?, &snapshot)
    }
}

struct ChangedDocument {
    key: DocumentKey,
    sequence: u64,
    document: Value,
}

/// Returns the revocations and certificates that aren't in `seen` with their current sequence.
fn changed(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    seen: &HashMap<DocumentKey, u64>,
) -> Result<Vec<ChangedDocument>, Error> {
    let mut heads = Vec::new();
    for collection in [REVOCATIONS, CERTIFICATES] {
        query::scan_documents(
            reader,
            (org, app),
            &format!("{collection}:"),
            None,
            &mut |key, head| {
                let is_readable = !head.deleted && head.bytes <= DOCUMENT_BYTES_MAX as u64;
                if is_readable && seen.get(&key) != Some(&head.document_sequence) {
                    heads.push((key, head.document_sequence));
                }
                heads.len() < DOCUMENTS_PER_PASS_MAX
            },
        )?;
    }
    let read = |(key, sequence)| {
        let document = content(reader, org, app, &key)?.unwrap_or_default();
        Ok(ChangedDocument { key, sequence, document })
    };
    heads.into_iter().map(read).collect()
}
