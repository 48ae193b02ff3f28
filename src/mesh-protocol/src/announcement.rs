//! Encodes certificates and revocations as documents, which is how they propagate through a mesh.
//!
//! ```text
//!   certificates:<subject key in hex>   { cert_data, node_id, tier, subject, issuer, permissions, … }
//!   revocations:<subject key in hex>    { subject, reason, timestamp_ms }
//! ```
//!
//! The gateway adds `node_id` and `signature_<authority>` to a revocation, which devices ignore. They let a restored
//! gateway tell its own revocations from those that a device has made up.

use automerge::transaction::{CommitOptions, Transactable as _};
use automerge::{ActorId, AutoCommit, ROOT, ScalarValue};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::certificate::{MeshCertificate, signed_by};
use crate::frame::{Frame, FrameKind};
use crate::genesis::Genesis;

/// The collection of certificates.
pub const CERTIFICATES: &str = "certificates";
/// The collection of revoked keys.
pub const REVOCATIONS: &str = "revocations";

/// Returns the key of a certificate's document.
pub(crate) fn key(certificate: &MeshCertificate) -> String {
    format!("{CERTIFICATES}:{}", hex::encode(certificate.claims().subject_key))
}

/// Returns the fields of a certificate's document.
pub(crate) fn fields(
    certificate: &MeshCertificate,
    written_at_ms: u64,
) -> [(&'static str, Value); 8] {
    let claims = certificate.claims();
    // Released peat-mesh versions read signed integers.
    let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX).into();
    [
        ("cert_data", STANDARD.encode(certificate.encode()).into()),
        ("node_id", claims.node_id.as_str().into()),
        ("tier", claims.tier.to_string().into()),
        ("subject", hex::encode(claims.subject_key).into()),
        ("issuer", hex::encode(certificate.issuer_key()).into()),
        ("permissions", claims.permissions.bits().into()),
        ("expires_at_ms", number(claims.expires_at_ms)),
        ("written_at_ms", number(written_at_ms)),
    ]
}

/// Returns the frame that announces a certificate as a whole document. The encoding is deterministic, so
/// announcements from several senders result in a single document.
#[must_use]
pub fn announce(certificate: &MeshCertificate) -> Frame {
    let claims = certificate.claims();
    snapshot(
        key(certificate),
        document(
            &claims.subject_key,
            claims.issued_at_ms,
            &fields(certificate, claims.issued_at_ms),
        ),
    )
}

/// Returns the frame that announces a key's revocation as a whole document. The encoding is deterministic.
#[must_use]
pub fn revoke(subject_key: &[u8; 32], reason: &str, timestamp_ms: u64) -> Frame {
    snapshot(revocation_key(subject_key), revocation(subject_key, reason, timestamp_ms))
}

/// Returns the key of a revocation's document.
#[must_use]
pub fn revocation_key(subject_key: &[u8; 32]) -> String {
    format!("{REVOCATIONS}:{}", hex::encode(subject_key))
}

/// What the authority signs in a revocation's document.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct SignedRevocation {
    /// The revoked key.
    pub subject_key: [u8; 32],
    /// The node ID that the key was certified for.
    pub node_id: String,
    /// The operator's reason.
    pub reason: String,
    /// Unix time of the revocation, in ms.
    pub timestamp_ms: u64,
}

impl SignedRevocation {
    /// Describes a revocation.
    #[must_use]
    pub fn new(subject_key: [u8; 32], node_id: String, reason: String, timestamp_ms: u64) -> Self {
        Self { subject_key, node_id, reason, timestamp_ms }
    }

    /// Returns the frame of [`revoke`], with a second change that adds the signature. It therefore supersedes the
    /// unsigned document on devices that have that. The encoding is deterministic.
    #[must_use]
    pub fn announce(&self, genesis: &Genesis) -> Frame {
        let signature = genesis.authority().sign(&self.statement(&genesis.mesh_id()));
        let mut document = revocation(&self.subject_key, &self.reason, self.timestamp_ms);
        // A later authority signs the same revocation, and must not reuse this actor's sequence number.
        document.set_actor(ActorId::from(&signature[..16]));
        let fields = [
            ("node_id", self.node_id.as_str().into()),
            (&*signature_field(&genesis.authority_public_key()), STANDARD.encode(signature).into()),
        ];
        write(&mut document, &fields);
        snapshot(revocation_key(&self.subject_key), document)
    }

    /// Reads a revocation from a document's content, if this authority has signed it for this mesh.
    #[must_use]
    pub fn verified(content: &Value, mesh_id: &str, authority: &[u8; 32]) -> Option<Self> {
        let text = |name: &str| content.get(name)?.as_str();
        let found = Self {
            subject_key: hex::decode(text("subject")?).ok()?.try_into().ok()?,
            node_id: text("node_id")?.to_owned(),
            reason: text("reason")?.to_owned(),
            timestamp_ms: content.get("timestamp_ms")?.as_u64()?,
        };
        let signature =
            STANDARD.decode(text(&signature_field(authority))?).ok()?.try_into().ok()?;
        signed_by(authority, &found.statement(mesh_id), &signature).then_some(found)
    }

    /// The prefix is longer than a key, so no certificate has the same bytes.
    fn statement(&self, mesh_id: &str) -> Vec<u8> {
        let mut statement = b"peat-gateway revocation of a device key, version 1".to_vec();
        let time = self.timestamp_ms.to_be_bytes();
        for part in [
            mesh_id.as_bytes(),
            &self.subject_key,
            self.node_id.as_bytes(),
            self.reason.as_bytes(),
            &time,
        ] {
            statement.extend_from_slice(&(part.len() as u64).to_be_bytes());
            statement.extend_from_slice(part);
        }
        statement
    }
}

fn signature_field(authority: &[u8; 32]) -> String {
    format!("signature_{}", hex::encode(&authority[..4]))
}

fn revocation(subject_key: &[u8; 32], reason: &str, timestamp_ms: u64) -> AutoCommit {
    let fields = [
        ("subject", hex::encode(subject_key).into()),
        ("reason", reason.into()),
        ("timestamp_ms", i64::try_from(timestamp_ms).unwrap_or(i64::MAX).into()),
    ];
    document(subject_key, timestamp_ms, &fields)
}

/// Builds a whole document. Each write time gets a new actor, because receivers would lack an
/// earlier change of the same actor.
fn document(subject_key: &[u8; 32], at_ms: u64, fields: &[(&str, Value)]) -> AutoCommit {
    let actor = [subject_key.as_slice(), &at_ms.to_be_bytes()].concat();
    let mut document = AutoCommit::new().with_actor(ActorId::from(actor));
    write(&mut document, fields);
    document
}

fn write(document: &mut AutoCommit, fields: &[(&str, Value)]) {
    for (name, value) in fields {
        let value = match value.as_i64() {
            Some(number) => ScalarValue::Int(number),
            None => value.as_str().unwrap_or_default().into(),
        };
        document.put(ROOT, *name, value).expect("a document's root accepts any field");
    }
    document.commit_with(CommitOptions::default().with_time(0));
}

fn snapshot(key: String, mut document: AutoCommit) -> Frame {
    Frame { key, kind: FrameKind::StateSnapshot, payload: document.save().into() }
}

#[cfg(test)]
mod tests {
    use zeroize::Zeroizing;

    use super::*;
    use crate::certificate::{Permissions, Tier};
    use crate::json;
    use crate::policy::Policy;

    #[test]
    fn a_certificate_is_announced_with_the_same_bytes_each_time() {
        let genesis = Genesis::create("acme", Policy::Strict, 1, Zeroizing::new([7; 32])).unwrap();
        let certificate = genesis
            .issue_certificate([5; 32], "gateway", Tier::Enterprise, Permissions::STANDARD, 9, 0)
            .unwrap();
        let frame = announce(&certificate);
        assert_eq!(frame, announce(&certificate));
        assert_eq!(frame.key, format!("certificates:{}", "05".repeat(32)));
        let document = json::document(&AutoCommit::load(&frame.payload).unwrap());
        let encoded = STANDARD.decode(document["cert_data"].as_str().unwrap()).unwrap();
        assert_eq!(MeshCertificate::decode(&encoded).unwrap(), certificate);
        assert_eq!(
            (&document["node_id"], &document["tier"]),
            (&"gateway".into(), &"Enterprise".into())
        );
        assert_eq!((&document["permissions"], &document["written_at_ms"]), (&3.into(), &9.into()));
    }

    #[test]
    fn a_revocation_is_announced_with_the_same_bytes_each_time() {
        let frame = revoke(&[5; 32], "not returned", 9);
        assert_eq!(frame, revoke(&[5; 32], "not returned", 9));
        assert_eq!(frame.key, format!("revocations:{}", "05".repeat(32)));
        let document = json::document(&AutoCommit::load(&frame.payload).unwrap());
        let expected = serde_json::json!({
            "subject": "05".repeat(32), "reason": "not returned", "timestamp_ms": 9
        });
        assert_eq!(serde_json::json!(document), expected);
    }

    #[test]
    fn a_signed_revocation_extends_the_unsigned_one_and_verifies_only_unchanged() {
        let genesis =
            |seed| Genesis::create("acme", Policy::Strict, 1, Zeroizing::new([seed; 32])).unwrap();
        let ours = genesis(7);
        let other = genesis(8);
        let revocation = SignedRevocation::new([5; 32], "unit".into(), "lost".into(), 9);
        let frame = revocation.announce(&ours);
        assert_eq!(frame, revocation.announce(&ours));
        let load = |frame: &Frame| AutoCommit::load(&frame.payload).unwrap();
        let mut held = load(&revoke(&[5; 32], "lost", 9));
        let authority = ours.authority_public_key();
        let verified =
            |content: &Value| SignedRevocation::verified(content, &ours.mesh_id(), &authority);
        assert_eq!(verified(&serde_json::json!(json::document(&held))), None);
        held.merge(&mut load(&frame)).unwrap();
        assert_eq!(held.get_heads(), load(&frame).get_heads());
        held.merge(&mut load(&revocation.announce(&other))).unwrap();
        let content = serde_json::json!(json::document(&held));
        assert_eq!(verified(&content), Some(revocation));
        assert_eq!(SignedRevocation::verified(&content, &other.mesh_id(), &authority), None);
        for (name, value) in [
            ("subject", "06".repeat(32).into()),
            ("node_id", "other".into()),
            ("reason", "found".into()),
            ("timestamp_ms", 10.into()),
        ] {
            let mut forged = content.clone();
            forged[name] = value;
            assert_eq!(verified(&forged), None, "{name}");
        }
    }
}
