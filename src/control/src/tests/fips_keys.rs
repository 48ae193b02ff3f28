//! An encrypted key is reported as older than the FIPS requirement for exactly as long as it works.

use peat_gateway_cdc::sinks::credentials::SinkCredentials;
use peat_gateway_cdc::sinks::generate_signing_secret;
use peat_gateway_state::query::KeyKind;
use peat_gateway_state::record::ForwardingSettings;

use super::sinks::webhook;
use super::*;

const URL: &str = "https://example.com/hook";

async fn require_fips(service: &Service, cluster: &Memory) {
    let changes = [("require_fips".to_owned(), Some("true".to_owned()))].into();
    cluster.lead(service.keys.security_command(changes).await.unwrap());
}

async fn is_reported(service: &Service, kind: KeyKind) -> bool {
    service.keys.before_fips().await.unwrap().iter().any(|key| key.kind == kind)
}

#[tokio::test]
async fn a_formation_is_reported_until_the_rotation_of_that_key_is_finished() {
    let (service, cluster) = service().await;
    let formations = &service.formations;
    formations
        .create(&call(), "acme", new_formation("old", EnrollmentPolicy::Controlled))
        .await
        .unwrap();
    require_fips(&service, &cluster).await;
    formations
        .create(&call(), "acme", new_formation("new", EnrollmentPolicy::Controlled))
        .await
        .unwrap();
    for (field, kind, is_old) in [
        ("authority", KeyKind::FormationAuthority, true),
        ("secret", KeyKind::FormationSecret, true),
        ("authority", KeyKind::FormationAuthority, false),
        ("secret", KeyKind::FormationSecret, false),
    ] {
        formations.rotate(&call(), ("acme", "old"), spec(json!({ field: true }))).await.unwrap();
        assert_eq!(is_reported(&service, kind).await, is_old, "{field}");
        formations.finish_rotation(&call(), ("acme", "old")).await.unwrap();
        assert!(!is_reported(&service, kind).await, "{field}");
    }
    assert_eq!(service.keys.before_fips().await.unwrap(), []);
}

#[tokio::test]
async fn a_signing_secret_is_reported_until_it_signs_no_more() {
    let (service, cluster) = service().await;
    let old = generate_signing_secret().unwrap();
    let new = generate_signing_secret().unwrap();
    let first = json!({ "signing_secret": old.expose() });
    let sink = service.sinks.create(&call(), "acme", webhook(URL, Some(first.clone()))).await;
    let sink = sink.unwrap().value.sink;
    let set = async |credentials: Value, signing_secrets| {
        let changes = spec(json!({ "credentials": credentials }));
        service
            .sinks
            .update(&call(), ("acme", sink.sink_id.as_str()), None, changes)
            .await
            .unwrap();
        let body = spec(json!({ "url": URL, "credentials": credentials }));
        service.notifiers.set(&call(), (Some("acme"), "chat"), body, None).await.unwrap();
        let sink_type = sink.sink_type.clone();
        let settings = ForwardingSettings { sink_type, checkpoints_only: false, all_chains: false };
        let credentials = Some(SinkCredentials { signing_secrets, ..SinkCredentials::default() });
        service.audit_forwarding.set(&call(), None, settings, credentials, None).await.unwrap();
    };
    set(first, vec![old.clone()]).await;
    require_fips(&service, &cluster).await;

    let both = json!({ "signing_secret": new.expose(), "previous_signing_secret": old.expose() });
    for (credentials, secrets, is_old) in [
        (json!({ "bearer_token": "another" }), vec![], true),
        (both, vec![new.clone(), old.clone()], true),
        (json!({ "signing_secret": new.expose() }), vec![new.clone()], false),
    ] {
        set(credentials, secrets).await;
        for kind in [KeyKind::SinkSecret, KeyKind::NotifierSecret, KeyKind::ForwardingSecret] {
            assert_eq!(is_reported(&service, kind).await, is_old, "{kind:?}");
        }
    }
}

#[cfg(feature = "saml-protocol")]
#[tokio::test]
async fn a_saml_key_is_reported_until_it_is_removed() {
    use crate::providers::{Changes, ProviderKind};

    let (service, cluster) = service().await;
    let pem = rcgen::generate_simple_self_signed([]).unwrap().cert.pem();
    let certificate = String::from_iter(pem.lines().filter(|line| !line.starts_with('-')));
    let metadata = format!(
        "<EntityDescriptor xmlns='urn:oasis:names:tc:SAML:2.0:metadata' entityID='a'>\
         <IDPSSODescriptor protocolSupportEnumeration='urn:oasis:names:tc:SAML:2.0:protocol'>\
         <KeyDescriptor><KeyInfo xmlns='http://www.w3.org/2000/09/xmldsig#'><X509Data>\
         <X509Certificate>{certificate}</X509Certificate></X509Data></KeyInfo></KeyDescriptor>\
         <SingleSignOnService Binding='urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect' Location='https://example.com/'/>\
         </IDPSSODescriptor></EntityDescriptor>"
    );
    let changes = |settings| Changes {
        display_name: None,
        enabled: None,
        used_for: None,
        client_secret: None,
        removes_client_secret: false,
        settings: spec(settings),
    };
    let signing = changes(json!({ "metadata_xml": metadata, "sign_requests": true }));
    let id = Some("corp".to_owned());
    service.providers.create(&call(), None, id, ProviderKind::Saml, signing).await.unwrap();
    require_fips(&service, &cluster).await;
    for (names, is_old) in [(json!(["default", "next"]), true), (json!(["next"]), false)] {
        let rotation = changes(json!({ "key_names": names }));
        service.providers.update(&call(), None, "corp", rotation, None).await.unwrap();
        assert_eq!(is_reported(&service, KeyKind::SamlKey).await, is_old, "{names}");
    }
}
