//! Tests certificates, trust bundles and enrollment messages against recordings of released peat-mesh
//! versions, and with generated values.

use crate::support::vectors::{bytes, hex32, list, number, text, vector_file};
use peat_gateway_crypto::ed25519::KeyPair;
use peat_gateway_mesh::bundle::{CertificateBundle, Untrusted};
use peat_gateway_mesh::certificate::{
    CertificateError, Claims, ID_BYTES_MAX, MeshCertificate, Permissions, Tier,
};
use peat_gateway_mesh::enrollment::{
    Application, Decision, ENROLL_ALPN, EnrollmentError, EnrollmentRequest, EnrollmentResponse,
    MESSAGE_BYTES_MAX, REASON_BYTES_MAX, TOKEN_BYTES_MAX,
};
use proptest::prelude::*;
use serde_json::Value;
use zeroize::Zeroizing;

const NOW_MS: u64 = 1_700_000_000_000;

fn signing_key(file: &Value, name: &str) -> KeyPair {
    KeyPair::from_seed(&hex32(&file["keys"], name))
}

fn certificate(value: &Value, field: &str) -> MeshCertificate {
    MeshCertificate::decode(&bytes(value, field)).unwrap()
}

#[test]
fn certificates_match_released_versions() {
    let file = vector_file("certificates");
    let authority = signing_key(&file, "authority_secret");
    let cases = list(&file, "cases");
    assert_eq!(cases.len(), 56);
    for case in cases {
        let tier: Tier = text(case, "tier").parse().unwrap();
        assert_eq!(u64::from(tier.byte()), number(case, "tier_byte"));
        let claims = Claims {
            subject_key: hex32(&file["keys"], "member_public"),
            mesh_id: text(case, "mesh_id").to_owned(),
            node_id: text(case, "node_id").to_owned(),
            tier,
            permissions: Permissions::from_bits(number(case, "permissions").try_into().unwrap()),
            issued_at_ms: number(case, "issued_at_ms"),
            expires_at_ms: number(case, "expires_at_ms"),
        };
        let issued = MeshCertificate::issue(claims, &authority).unwrap();
        assert_eq!(issued.encode(), bytes(case, "encoded"));
        assert_eq!(issued.encode().len() as u64, number(case, "encoded_len"));
        assert!(issued.encode().starts_with(&bytes(case, "signed_bytes")));
        assert_eq!(certificate(case, "encoded"), issued);
        issued.verify().unwrap();
        assert!(!issued.is_root());
        let issued_at = number(case, "issued_at_ms");
        let expiry = number(case, "expires_at_ms");
        let remaining = issued.time_remaining_ms(issued_at);
        assert_eq!(remaining.to_string(), text(case, "time_remaining_at_issue"));
        let valid = &case["valid_at"];
        assert_eq!(issued.valid_at(issued_at - 1), valid["issued_minus_1"]);
        assert_eq!(issued.valid_at(issued_at), valid["issued"]);
        if expiry > 0 {
            assert_eq!(issued.valid_at(expiry - 1), valid["expiry_minus_1"]);
            assert_eq!(issued.valid_at(expiry), valid["expiry"]);
        }
    }
    for case in list(&file, "special") {
        let special = certificate(case, "encoded");
        assert_eq!(special.claims().mesh_id, text(case, "mesh_id"));
        assert_eq!(special.claims().node_id, text(case, "node_id"));
        assert_eq!(special.encode(), bytes(case, "encoded"));
        special.verify().unwrap();
    }
    for case in list(&file, "decode_edge_cases") {
        let decoded = MeshCertificate::decode(&bytes(case, "bytes"));
        assert_eq!(decoded.is_ok(), case["decodes"], "{case}: {decoded:?}");
        if let Ok(decoded) = decoded {
            assert_eq!(decoded.verify().is_ok(), case["verifies"], "{case}");
        }
    }
}

#[test]
fn enrollment_requests_match_released_versions() {
    let file = vector_file("enrollment");
    assert_eq!(text(&file, "alpn").as_bytes(), ENROLL_ALPN);
    for case in list(&file, "requests") {
        let application = Application {
            mesh_id: text(case, "mesh_id").to_owned(),
            node_id: text(case, "node_id").to_owned(),
            requested_tier: text(case, "requested_tier").parse().unwrap(),
            token: Zeroizing::new(bytes(case, "token")),
            timestamp_ms: number(case, "timestamp_ms"),
        };
        let subject = KeyPair::from_seed(&hex32(case, "subject_secret"));
        let request = EnrollmentRequest::sign(application, &subject).unwrap();
        assert_eq!(*request.encode(), bytes(case, "encoded"));
        let parts = [bytes(case, "signed_bytes"), bytes(case, "signature")].concat();
        assert_eq!(*request.encode(), parts);
        assert_eq!(request.subject_key(), hex32(case, "subject_public"));
        assert_eq!(EnrollmentRequest::decode(&bytes(case, "encoded")), Ok(request.clone()));
        request.verify().unwrap();
    }
}

#[test]
fn enrollment_responses_match_released_versions() {
    let file = vector_file("enrollment");
    for case in list(&file, "responses") {
        let response = EnrollmentResponse::decode(&bytes(case, "encoded")).unwrap();
        assert_eq!(*response.encode(), bytes(case, "encoded"));
        assert_eq!(u64::from(response.encode()[0]), number(case, "status_byte"));
        assert_eq!(response.timestamp_ms, NOW_MS);
        match (text(case, "case"), response.decision) {
            ("pending", Decision::Pending) => {}
            ("denied", Decision::Denied { reason }) => {
                assert_eq!(reason, "invalid bootstrap token")
            }
            ("revoked", Decision::Revoked { reason }) => assert_eq!(reason, "compromised"),
            (case, Decision::Approved { certificate, formation_secret }) => {
                certificate.verify().unwrap();
                let secret = formation_secret.map(|secret| *secret);
                assert_eq!(secret, (case == "approved_cert_and_secret").then_some([0x42; 32]));
            }
            (case, decision) => panic!("{case} was read as {decision:?}"),
        }
    }
}

/// A bundle that knows the authority of the recorded certificates.
fn bundle(file: &Value) -> CertificateBundle {
    CertificateBundle::new([hex32(&file["keys"], "authority_public")])
}

#[test]
fn chain_is_trusted_only_if_added_from_the_root_down() {
    let file = vector_file("certificates");
    let delegator = certificate(&file, "delegator_cert");
    let delegated = certificate(&file, "delegated_cert");
    let mut bundle = bundle(&file);
    let error = bundle.add(delegated.clone(), NOW_MS).unwrap_err();
    assert_eq!(
        error.to_string(),
        "untrusted certificate for \"new-node\": its issuer \
         a09aa5f47a6759802ff955f8dc2d2a14a5c99d23be97f864127ff9383455a4f0 is not an authority and has no \
         valid certificate with the enroll permission; add the issuer's certificate first"
    );
    bundle.add(certificate(&file, "root"), NOW_MS).unwrap();
    bundle.add(delegator.clone(), NOW_MS).unwrap();
    // The delegator's certificate is not valid yet a moment before it was issued.
    assert!(bundle.add(delegated.clone(), NOW_MS - 1).is_err());
    bundle.add(delegated.clone(), NOW_MS).unwrap();
    assert_eq!(bundle.validate_peer(&delegated.claims().subject_key, NOW_MS), Some(&delegated));
    assert_eq!(bundle.validate_node_id("new-node", NOW_MS), Some(&delegated));
    assert_eq!(bundle.validate_node_id("new-node", NOW_MS - 1), None);
    assert_eq!(bundle.validate_node_id("other", NOW_MS), None);

    assert!(bundle.remove(&delegator.claims().subject_key));
    assert!(!bundle.remove(&delegator.claims().subject_key));
    assert_eq!(bundle.validate_node_id(&delegator.claims().node_id, NOW_MS), None);
    assert!(bundle.add(delegated, NOW_MS).is_err());
}

fn claims(subject: &KeyPair, node_id: &str, permissions: Permissions) -> Claims {
    Claims {
        subject_key: subject.public_key(),
        mesh_id: "A1B2C3D4".to_owned(),
        node_id: node_id.to_owned(),
        tier: Tier::Edge,
        permissions,
        issued_at_ms: NOW_MS,
        expires_at_ms: NOW_MS + 1000,
    }
}

#[test]
fn self_signed_certificate_cannot_grant_authority_or_renew_a_member() {
    let file = vector_file("certificates");
    let mut bundle = bundle(&file);
    let outsider = KeyPair::from_seed(&[9; 32]);
    let everything = claims(&outsider, "stranger", Permissions::AUTHORITY);
    let self_signed = MeshCertificate::issue(everything, &outsider).unwrap();
    assert!(self_signed.is_root() && self_signed.verify().is_ok());
    let error = bundle.add(self_signed.clone(), NOW_MS).unwrap_err();
    assert!(matches!(error, Untrusted::UnknownIssuer { .. }), "{error}");

    let enrolled = claims(&outsider, "stranger", Permissions::ENROLL);
    let authority = signing_key(&file, "authority_secret");
    bundle.add(MeshCertificate::issue(enrolled, &authority).unwrap(), NOW_MS).unwrap();
    assert!(bundle.add(self_signed, NOW_MS).is_err());
}

#[test]
fn forged_certificate_and_issuer_without_the_enroll_permission_are_rejected() {
    let file = vector_file("certificates");
    let mut bundle = bundle(&file);
    let forged = certificate(&list(&file, "decode_edge_cases")[1], "bytes");
    assert_eq!(bundle.add(forged, NOW_MS), Err(Untrusted::Forged(CertificateError::BadSignature)));
    let authority = signing_key(&file, "authority_secret");
    let member = KeyPair::from_seed(&[3; 32]);
    let other = KeyPair::from_seed(&[4; 32]);
    let ordinary = claims(&member, "member", Permissions::STANDARD | Permissions::ADMIN);
    bundle.add(MeshCertificate::issue(ordinary, &authority).unwrap(), NOW_MS).unwrap();
    let issued = claims(&other, "other", Permissions::STANDARD);
    assert!(bundle.add(MeshCertificate::issue(issued, &member).unwrap(), NOW_MS).is_err());
}

#[test]
fn a_name_belongs_to_the_device_that_took_it_last_and_a_renamed_device_loses_its_old_one() {
    let file = vector_file("certificates");
    let mut bundle = bundle(&file);
    let authority = signing_key(&file, "authority_secret");
    let first = KeyPair::from_seed(&[3; 32]);
    let second = KeyPair::from_seed(&[4; 32]);
    let mut add = |device: &KeyPair, node_id: &str| {
        let claims = claims(device, node_id, Permissions::STANDARD);
        bundle.add(MeshCertificate::issue(claims, &authority).unwrap(), NOW_MS).unwrap();
        ["a", "b", ""].map(|name| {
            let holder = bundle.validate_node_id(name, NOW_MS)?;
            Some(if holder.claims().subject_key == first.public_key() { 1 } else { 2 })
        })
    };
    assert_eq!(add(&first, "a"), [Some(1), None, None]);
    assert_eq!(add(&second, "a"), [Some(2), None, None]);
    // The first device's certificate is replaced, but the second keeps the name that it took over.
    assert_eq!(add(&first, "b"), [Some(2), Some(1), None]);
    assert_eq!(add(&first, ""), [Some(2), None, None]);
}

#[test]
fn overlong_fields_are_rejected_and_lengths_never_wrap() {
    let key = KeyPair::from_seed(&[3; 32]);
    let longest = "n".repeat(ID_BYTES_MAX);
    let longer = "n".repeat(ID_BYTES_MAX + 1);
    MeshCertificate::issue(claims(&key, &longest, Permissions::STANDARD), &key).unwrap();
    let error = MeshCertificate::issue(claims(&key, &longer, Permissions::STANDARD), &key);
    assert_eq!(error, Err(CertificateError::IdTooLong { field: "node id", bytes: 256 }));

    let application = Application {
        mesh_id: longest.clone(),
        node_id: longest,
        requested_tier: Tier::Edge,
        token: Zeroizing::new(vec![7; TOKEN_BYTES_MAX]),
        timestamp_ms: NOW_MS,
    };
    let request = EnrollmentRequest::sign(application.clone(), &key).unwrap();
    assert_eq!(request.encode().len(), MESSAGE_BYTES_MAX);
    let token = Zeroizing::new(vec![7; TOKEN_BYTES_MAX + 1]);
    let error = EnrollmentRequest::sign(Application { token, ..application.clone() }, &key);
    assert!(matches!(error, Err(EnrollmentError::FieldTooLong { field: "token", .. })));
    let error = EnrollmentRequest::sign(Application { mesh_id: longer, ..application }, &key);
    assert!(matches!(error, Err(EnrollmentError::FieldTooLong { field: "mesh id", .. })));
    let error = EnrollmentRequest::decode(&vec![0; MESSAGE_BYTES_MAX + 1]);
    assert_eq!(error, Err(EnrollmentError::TooLong { bytes: MESSAGE_BYTES_MAX + 1 }));

    // A denial must arrive regardless of the length of its reason.
    let reason = format!("x{}", "é".repeat(REASON_BYTES_MAX));
    let response = EnrollmentResponse::denied(reason, NOW_MS);
    let Decision::Denied { reason } =
        EnrollmentResponse::decode(&response.encode()).unwrap().decision
    else {
        panic!("a denial was decoded as another decision")
    };
    assert_eq!(reason.len(), REASON_BYTES_MAX - 1);
}

#[test]
fn request_is_rejected_unless_signed_by_its_subject_key() {
    let file = vector_file("enrollment");
    let case = &list(&file, "requests")[1];
    let mut encoded = bytes(case, "encoded");
    encoded[45] ^= 1;
    let error = EnrollmentRequest::decode(&encoded).unwrap().verify();
    assert_eq!(error, Err(EnrollmentError::BadSignature));
    // For a key of small order, a signature of zeros would otherwise verify.
    let mut weak = bytes(case, "encoded");
    weak[..32].fill(0);
    weak[0] = 1;
    let signature = weak.len() - 64;
    weak[signature..].fill(0);
    weak[signature] = 1;
    let error = EnrollmentRequest::decode(&weak).unwrap().verify();
    assert_eq!(error, Err(EnrollmentError::BadSignature));
}

#[test]
fn approval_without_a_certificate_or_with_a_wrong_secret_length_is_rejected() {
    let mut response = vec![1, 0, 0, 0, 0];
    response.extend([0; 8]);
    assert_eq!(EnrollmentResponse::decode(&response), Err(EnrollmentError::NoCertificate));
    let file = vector_file("enrollment");
    let case = &list(&file, "responses")[3];
    let approved = bytes(case, "encoded");
    let (head, time) = approved.split_at(approved.len() - 9);
    let short = [head, &[1, 2, 0, 7, 7], &time[1..]].concat();
    assert_eq!(EnrollmentResponse::decode(&short), Err(EnrollmentError::NotASecret { bytes: 2 }));
}

#[test]
fn debug_shows_neither_token_nor_formation_secret() {
    let file = vector_file("enrollment");
    let request = EnrollmentRequest::decode(&bytes(&list(&file, "requests")[3], "encoded"));
    let response = EnrollmentResponse::decode(&bytes(&list(&file, "responses")[4], "encoded"));
    let debug = format!("{:?} {:?}", request.unwrap(), response.unwrap());
    assert!(debug.contains("tac-west-1"));
    for secret in ["171, 171", "abab", "66, 66", "4242"] {
        assert!(!debug.contains(secret), "{debug}");
    }
}

fn id() -> impl Strategy<Value = String> {
    proptest::string::string_regex("\\PC{0,60}").unwrap()
}

fn tier() -> impl Strategy<Value = Tier> {
    (0..4_u8).prop_map(|byte| Tier::from_byte(byte).unwrap())
}

proptest! {
    #[test]
    fn certificate_round_trips_and_fails_if_truncated(
        subject_key: [u8; 32], issuer: [u8; 32], mesh_id in id(), node_id in id(), tier in tier(),
        permissions: u8, issued_at_ms: u64, expires_at_ms: u64, cut: prop::sample::Index,
    ) {
        let permissions = Permissions::from_bits(permissions);
        let claims = Claims {
            subject_key, mesh_id, node_id, tier, permissions, issued_at_ms, expires_at_ms,
        };
        let issued = MeshCertificate::issue(claims, &KeyPair::from_seed(&issuer)).unwrap();
        let mut encoded = issued.encode();
        prop_assert!(MeshCertificate::decode(&encoded[..cut.index(encoded.len())]).is_err());
        encoded.push(0);
        let decoded = MeshCertificate::decode(&encoded).unwrap();
        prop_assert!(decoded.verify().is_ok());
        prop_assert_eq!(decoded, issued);
    }

    #[test]
    fn request_round_trips_and_fails_if_truncated(
        subject: [u8; 32], mesh_id in id(), node_id in id(), requested_tier in tier(),
        token in prop::collection::vec(any::<u8>(), 0..300), timestamp_ms: u64,
        cut: prop::sample::Index,
    ) {
        let token = Zeroizing::new(token);
        let application = Application { mesh_id, node_id, requested_tier, token, timestamp_ms };
        let request =
            EnrollmentRequest::sign(application, &KeyPair::from_seed(&subject)).unwrap();
        let mut encoded = request.encode();
        prop_assert!(EnrollmentRequest::decode(&encoded[..cut.index(encoded.len())]).is_err());
        encoded.push(0);
        let decoded = EnrollmentRequest::decode(&encoded).unwrap();
        prop_assert!(decoded.verify().is_ok());
        prop_assert_eq!(decoded, request);
    }
}

#[test]
fn truncated_response_is_rejected() {
    for case in list(&vector_file("enrollment"), "responses") {
        let encoded = bytes(case, "encoded");
        for end in 0..encoded.len() {
            let error = EnrollmentResponse::decode(&encoded[..end]).unwrap_err();
            assert!(matches!(error, EnrollmentError::Truncated { .. }), "{end}: {error}");
        }
    }
}
