//! Adopts certificates that a mesh's authority signed elsewhere, such as on a single-node gateway.
//!
//! ```text
//!   a renewal request ─────────────────────────────┐
//!   the document `certificates:<key>` of a device ─┴─► signed by this authority, valid, not revoked ──► stored
//! ```
//!
//! The caller must have seen the device prove possession of the key, because certificates are public.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_auth::service::expiry_time;
use peat_gateway_mesh::announcement::CERTIFICATES;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_state::command::{Entitlement, Relearn, Relearned, RevokeCertificate};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{AdmissionBasis, Revocation};
use peat_gateway_state::{Actor, Command, Envelope, Reader, query};
use serde_json::Value;

use super::admission::dry_run;
use super::authority::EncryptedGenesis;
use super::certificates::{issue, read, signed};
use super::{Enrollment, FormationRef, check_new_name};
use crate::{Error, Kind};

/// Maximum stored size of a certificate's document, in bytes. A larger one isn't read.
pub const DOCUMENT_BYTES_MAX: usize = 64 << 10;

/// How long before a backup a certificate that it lacks may be dated, in ms. Certificates are backdated, and clocks
/// differ.
const SIGNING_SLACK_MS: u64 = 10 * 60_000;

/// Returns the key of the document in which a device publishes its certificate.
pub fn document_key(device: PublicKey) -> String {
    format!("{CERTIFICATES}:{device}")
}

/// Returns the certificate of `device` in a document's content, if its signature is valid.
pub fn published(content: &Value, device: PublicKey) -> Option<MeshCertificate> {
    let certificate = read(&STANDARD.decode(content.get("cert_data")?.as_str()?).ok()?).ok()?;
    (certificate.claims().subject_key == device.0).then_some(certificate)
}

/// Returns a stored document's content.
pub(super) fn content(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: &DocumentKey,
) -> Result<Option<Value>, Error> {
    let stored = query::document_state(reader, org, app, key)?;
    let state = stored.and_then(|stored| peat_gateway_cdc::content::state(&stored).ok());
    Ok(state.map(|state| state.to_json()))
}

impl Enrollment {
    /// Returns whether a formation adopts certificates, according to this node's state.
    pub async fn adopts(&self, org: &OrgId, app: &AppId) -> bool {
        let Ok(snapshot) = self.store.read_local().await else { return false };
        let found = query::formation(snapshot.reader(), org, app).ok().flatten();
        found.is_some_and(|formation| formation.enrollment_settings().adopts())
    }

    /// Returns the certificate that a device has published in the documents that are already stored.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn stored_publication(
        &self,
        ids: (&OrgId, &AppId),
        device: PublicKey,
    ) -> Result<Option<MeshCertificate>, Error> {
        let (org, app) = ids;
        let snapshot = self.store.read_local().await?;
        let key = DocumentKey::from_trusted(document_key(device));
        let head = query::document(snapshot.reader(), org, app, &key)?;
        if head.is_none_or(|head| head.deleted || head.bytes > DOCUMENT_BYTES_MAX as u64) {
            return Ok(None);
        }
        let org = org.clone();
        let app = app.clone();
        let found = snapshot.read_long(move |reader| {
            Ok(content(reader, &org, &app, &key)?.and_then(|content| published(&content, device)))
        });
        Ok(found.await?.value)
    }

    /// Stores a certificate whose signature has been verified. Does nothing unless the formation adopts or relearns
    /// certificates, its authority is the issuer, and the certificate is news.
    ///
    /// # Errors
    /// `certificate_expired`, `certificate_revoked`, `key_revoked`, `node_id_taken`, `key_taken`,
    /// `invalid_node_id`, `key_provider_unavailable`.
    pub async fn adopt(
        &self,
        ids: (&OrgId, &AppId),
        certificate: &MeshCertificate,
        origin: (&str, &str),
    ) -> Result<(), Error> {
        let (org, app) = ids;
        let (source, request_id) = origin;
        let scope = FormationRef::new(org.clone(), app.clone());
        let signed = signed(certificate)?;
        let node_id = signed.node_id.clone();
        let subject = signed.subject;
        let (sealed, is_relearned) = {
            let snapshot = self.store.read_linearizable(0).await?;
            let formation = scope.formation(&snapshot)?;
            let since =
                query::relearning_since(snapshot.reader(), expiry_time(snapshot.reader())?)?;
            let is_relearned = since
                .is_some_and(|since| signed.issued_at.saturating_add(SIGNING_SLACK_MS) >= since);
            let own = query::certificate(snapshot.reader(), org, app, &node_id)?;
            let is_known = own.is_some_and(|own| {
                let is_replaceable = is_relearned || own.grounds == AdmissionBasis::Adopted;
                own.subject == subject && (!is_replaceable || own.issued_at >= signed.issued_at)
            });
            if is_known
                || !(is_relearned || formation.enrollment_settings().adopts())
                || certificate.claims().mesh_id != formation.mesh_id
            {
                return Ok(());
            }
            (EncryptedGenesis::of(&scope, &formation, &snapshot)?, is_relearned)
        };
        if self.authority.public_key(sealed).await? != signed.issuer {
            return Ok(());
        }
        let actor = Actor {
            principal: format!("device/{node_id}"),
            source: source.to_owned(),
            request_id: request_id.to_owned(),
            method: None,
        };
        let snapshot = self.store.read_linearizable(0).await?;
        let reader = snapshot.reader();
        // After a restore, the certificate may be that of the revoked key's replacement.
        let covers_key = |revoked| !is_relearned || revoked == Revocation::UNKNOWN_KEY;
        let (command, rejection) = if query::revoked_key(reader, org, app, &node_id)?
            .is_some_and(covers_key)
            && query::certificate(reader, org, app, &node_id)?.is_none()
            && query::revocation(reader, org, app, &subject)?.is_none()
        {
            // Now that the key is known, its revocation can be enforced on links and announced to the mesh.
            let detail = format!("the certificate for '{node_id}' is revoked");
            let revoke = RevokeCertificate {
                org_id: scope.org,
                app_id: scope.app,
                node_id,
                reason: "its node ID was revoked before the device made contact".to_owned(),
                eject: false,
                subject: Some(subject),
                revokes_token: None,
            };
            let rejection = Error::new(Kind::Conflict, code::CERTIFICATE_REVOKED, detail);
            (Command::RevokeCertificate(revoke), Some(rejection))
        } else if is_relearned {
            let relearn = Relearn::new((scope.org, scope.app), Relearned::Certificate(signed));
            (Command::Relearn(relearn), None)
        } else if signed.expires_at != 0 && signed.expires_at <= expiry_time(reader)? {
            let detail = format!("the certificate for '{node_id}' has expired; enroll again");
            return Err(Error::new(Kind::Conflict, code::CERTIFICATE_EXPIRED, detail));
        } else {
            check_new_name(&node_id)?;
            (issue(scope, signed, Entitlement::Adopted), None)
        };
        let envelope = Envelope::new(actor, command);
        // A rejected device keeps reconnecting, and each rejection by `apply` would stay in the audit log.
        dry_run(&snapshot, &envelope)?;
        drop(snapshot);
        self.store.propose_envelope(&envelope).await?;
        rejection.map_or(Ok(()), Err)
    }
}
