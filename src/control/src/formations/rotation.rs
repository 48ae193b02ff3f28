//! Replaces a formation's secret and authority in place (ADR 0065).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_api_types::{RenewalGrace, RotationBody, RotationView, SecretText};
use peat_gateway_crypto::ed25519::KeyPair;
use peat_gateway_crypto::random;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_keys::SecretKind;
use peat_gateway_mesh::certificate::{Claims, MeshCertificate};
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::identity::endpoint_id;
use peat_gateway_state::command::{
    ChangeTrust, Command, REISSUED_MAX, Reissue, RotationStart, TrustChange,
};
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{CERTIFICATE_RETENTION_MS, Certificate, SealedSecret};
use peat_gateway_state::{keys, query};
use zeroize::Zeroizing;

use super::Formations;
use crate::access::{Operation, Resource, authorize};
use crate::enrollment::{BACKDATED_MS, certificates};
use crate::formation_ref::FormationRef;
use crate::genesis::former_geneses;
use crate::{Call, Error, Kind, Reply, binding, seal_domain};

impl Formations {
    /// Starts a rotation.
    ///
    /// # Errors
    /// `not_found`, `invalid_shared_key`, `rotation_conflict`, `policy_forbids`, `approval_required`,
    /// `key_provider_unavailable`, `version_not_enabled`.
    pub async fn rotate(
        &self,
        call: &Call,
        ids: (&str, &str),
        body: RotationBody,
    ) -> Result<Reply<RotationView>, Error> {
        let (org, app) = ids;
        // Whoever chooses the secret knows it.
        authorize(&call.caller, Operation::ExportCredentials, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        let FormationRef { org, app, .. } = &scope;
        let reader = snapshot.reader();
        let version =
            query::genesis(reader, org, app)?.map_or(0, |sealed| sealed.record_version) + 1;
        let certificates = query::certificates(reader, org, app, None, usize::MAX)?;
        let interrupts = query::rotation(reader, org, app)?.accepts_previous_secret();
        let domain = seal_domain(&snapshot)?;
        let (_, old) = self.decrypt_genesis(snapshot, org, app).await?.value;
        let new = successor(&old, &body)?;
        let seal = async |record: &str, genesis: &Genesis| {
            let bound = binding(domain, org, SecretKind::Genesis, record, version);
            let envelope = self.keyring.seal(&bound, &genesis.encode()).await?;
            Ok::<_, Error>(SealedSecret { envelope, record_version: version })
        };
        let mut start = RotationStart::new(seal(app.as_str(), &new).await?);
        if new.shared_key() != old.shared_key() {
            let mut previous = old.clone();
            // The devices that haven't moved yet can renew only at the endpoint ID of their own secret.
            if interrupts && let Some(earlier) = self.former_geneses(org, app).await?.first() {
                previous = previous.with_earlier(earlier);
            }
            start.previous_genesis =
                Some(seal(&keys::previous_genesis_record(app), &previous).await?);
        }
        start.previous_authority = body.authority.then(|| PublicKey(old.authority_public_key()));
        start.is_emergency = body.emergency;
        start.is_secret_chosen = body.shared_key.is_some().then_some(true);
        let signing = tokio::task::spawn_blocking(move || reissue_all(&certificates, &old, &new));
        start.reissued = signing.await.map_err(Error::internal)??;
        let started = self.change_trust(call, &scope, TrustChange::StartRotation(start.into()));
        self.rotation_since(call, scope.clone(), started.await?).await
    }

    /// Ends the credentials that the rotation in progress replaces.
    ///
    /// # Errors
    /// `not_found`, `rotation_conflict`, `approval_required`.
    pub async fn finish_rotation(
        &self,
        call: &Call,
        ids: (&str, &str),
    ) -> Result<Reply<RotationView>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ExportCredentials, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        scope.formation(&snapshot)?;
        let generation = query::rotation(snapshot.reader(), &scope.org, &scope.app)?.generation;
        drop(snapshot);
        let index =
            self.change_trust(call, &scope, TrustChange::FinishRotation(generation)).await?;
        self.rotation_since(call, scope, index).await
    }

    /// Returns how long after its expiration a certificate can be renewed.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn renewal_grace(
        &self,
        call: &Call,
        ids: (&str, &str),
    ) -> Result<Reply<RenewalGrace>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        scope.formation(&snapshot)?;
        let mut value = RenewalGrace::default();
        value.grace_ms = query::renewal_grace(snapshot.reader(), &scope.org, &scope.app)?;
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Sets how long after its expiration a certificate can be renewed.
    ///
    /// # Errors
    /// `not_found`, `invalid_settings`, `version_not_enabled`.
    pub async fn set_renewal_grace(
        &self,
        call: &Call,
        ids: (&str, &str),
        grace: RenewalGrace,
    ) -> Result<Reply<RenewalGrace>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        if grace.grace_ms > CERTIFICATE_RETENTION_MS {
            let detail = "the renewal grace is at most 30 days, after which an expired certificate is purged";
            return Err(Error::field(code::INVALID_SETTINGS, "/grace_ms", detail));
        }
        let scope = FormationRef::parse(org, app)?;
        let change = TrustChange::SetRenewalGrace(grace.grace_ms);
        Ok(Reply { value: grace, index: self.change_trust(call, &scope, change).await? })
    }

    /// Returns a genesis for each secret that the formation's latest new secret has replaced, newest first.
    ///
    /// # Errors
    /// `key_provider_unavailable`.
    pub async fn former_geneses(&self, org: &OrgId, app: &AppId) -> Result<Vec<Genesis>, Error> {
        former_geneses(&self.store, &self.keyring, org, app).await
    }

    pub(super) async fn change_trust(
        &self,
        call: &Call,
        scope: &FormationRef,
        change: TrustChange,
    ) -> Result<u64, Error> {
        let command = ChangeTrust::new((scope.org.clone(), scope.app.clone()), change);
        Ok(self.store.propose(call, Command::ChangeTrust(command)).await?.index)
    }
}

/// Whether anyone with the genesis's secret can compute a certificate's private key.
pub(crate) fn has_derived_key(certificate: &Certificate, genesis: &Genesis) -> bool {
    *endpoint_id(&genesis.shared_key(), certificate.node_id.as_str()).as_bytes()
        == certificate.subject.0
}

/// Whether `certificate certify --connected` named a device. Its key is then derived from a name that isn't known.
pub(crate) fn is_named_after_key(certificate: &Certificate) -> bool {
    certificate.node_id.as_str() == format!("device-{:.12}", certificate.subject.to_string())
}

/// Returns the new genesis. It keeps the name and the seed, and so the mesh ID.
fn successor(old: &Genesis, body: &RotationBody) -> Result<Genesis, Error> {
    let mut new = old.clone();
    if body.secret || body.shared_key.is_some() || !body.authority {
        let key = body.shared_key.as_ref().map_or_else(random, given_key)?;
        if key == old.formation_secret() {
            return Err(invalid_key("the formation already has this shared key; choose a new one"));
        }
        new = new.with_shared_key(Zeroizing::new(key.to_vec())).map_err(Error::internal)?;
    }
    if body.authority {
        new = new.with_authority(KeyPair::from_seed(&*random()?));
    }
    Ok(new)
}

fn random() -> Result<Zeroizing<[u8; 32]>, Error> {
    let mut bytes = Zeroizing::new([0; 32]);
    random::fill(bytes.as_mut_slice()).map_err(|error| Error::internal(error.to_string()))?;
    Ok(bytes)
}

/// Enrolled devices get 32 bytes, from which they must be able to derive the gateway's endpoint ID.
fn given_key(text: &SecretText) -> Result<Zeroizing<[u8; 32]>, Error> {
    let decoded = Zeroizing::new(STANDARD.decode(text.expose().trim()).unwrap_or_default());
    let key = decoded.as_slice().try_into().map(Zeroizing::new);
    key.map_err(|_| {
        invalid_key("the shared key must be 32 bytes in base64, as from `openssl rand -base64 32`")
    })
}

fn invalid_key(detail: &str) -> Error {
    Error::field("invalid_shared_key", "/shared_key", detail)
}

/// Signs the successors of the certificates whose devices can't renew.
fn reissue_all(
    certificates: &[Certificate],
    old: &Genesis,
    new: &Genesis,
) -> Result<Vec<Reissue>, Error> {
    let now = unix_ms();
    let key = new.shared_key();
    let mut reissued = Vec::new();
    for certificate in certificates.iter().filter(|one| one.is_valid_at(now)) {
        let subject_key = if has_derived_key(certificate, old) {
            *endpoint_id(&key, certificate.node_id.as_str()).as_bytes()
        } else if is_named_after_key(certificate) && key == old.shared_key() {
            certificate.subject.0
        } else {
            continue;
        };
        if reissued.len() == REISSUED_MAX {
            let detail = format!(
                "a rotation can reissue at most {REISSUED_MAX} certificates of devices that were certified by name; \
                 revoke those that are no longer in use"
            );
            return Err(Error::new(Kind::Conflict, code::ROTATION_CONFLICT, detail));
        }
        let before = MeshCertificate::decode(&certificate.encoded).map_err(Error::internal)?;
        let issued_at_ms = now.saturating_sub(BACKDATED_MS);
        let claims = Claims { subject_key, issued_at_ms, ..before.claims().clone() };
        let after = MeshCertificate::issue(claims, new.authority()).map_err(Error::internal)?;
        reissued.push(Reissue::new(certificate.serial, certificates::signed(&after)?));
    }
    Ok(reissued)
}
