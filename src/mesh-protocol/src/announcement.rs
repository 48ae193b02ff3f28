//! Encodes certificates and revocations as documents, which is how they propagate through a mesh.
//!
//! ```text
//!   certificates:<subject key in hex>   { cert_data, node_id, tier, subject, issuer, permissions, … }
//!   revocations:<subject key in hex>    { subject, reason, timestamp_ms }
//! ```

use automerge::transaction::{CommitOptions, Transactable as _};
use automerge::{ActorId, AutoCommit, ROOT, ScalarValue};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::certificate::MeshCertificate;
use crate::frame::{Frame, FrameKind};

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
    let written = (&claims.subject_key, claims.issued_at_ms);
    snapshot(key(certificate), written, &fields(certificate, claims.issued_at_ms))
}

/// Returns the frame that announces a key's revocation as a whole document. The encoding is deterministic.
#[must_use]
pub fn revoke(subject_key: &[u8; 32], reason: &str, timestamp_ms: u64) -> Frame {
    let subject = hex::encode(subject_key);
    let key = format!("{REVOCATIONS}:{subject}");
    let fields = [
        ("subject", subject.into()),
        ("reason", reason.into()),
        ("timestamp_ms", i64::try_from(timestamp_ms).unwrap_or(i64::MAX).into()),
    ];
    snapshot(key, (subject_key, timestamp_ms), &fields)
}

/// Builds a whole document. Each write time gets a new actor, because receivers would lack an
/// earlier change of the same actor.
fn snapshot(
    key: String,
    (subject_key, at_ms): (&[u8; 32], u64),
    fields: &[(&str, Value)],
) -> Frame {
    let actor = [subject_key.as_slice(), &at_ms.to_be_bytes()].concat();
    let mut document = AutoCommit::new().with_actor(ActorId::from(actor));
    for (name, value) in fields {
        let value = match value.as_i64() {
            Some(number) => ScalarValue::Int(number),
            None => value.as_str().unwrap_or_default().into(),
        };
        document.put(ROOT, *name, value).expect("a new document accepts any field");
    }
    document.commit_with(CommitOptions::default().with_time(0));
    Frame { key, kind: FrameKind::StateSnapshot, payload: document.save().into() }
}

#[cfg(test)]
mod tests {
    use zeroize::Zeroizing;

    use super::*;
    use crate::certificate::{Permissions, Tier};
    use crate::genesis::Genesis;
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
}
