//! The Rust client's documented example, and the other names that its page shows, keep working.

use std::error::Error;
use std::fs;

use peat_gateway_client::requests::specs;
use peat_gateway_client::types::query::PageQuery;
use peat_gateway_client::types::{FormationSpec, OrganizationPatch, SinkSpec};
use peat_gateway_client::{Client, Decoded, requests};
use serde_json::json;

use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::{root, site};

#[rustfmt::skip]
async fn example(urls: Vec<String>, token: String) -> Result<(), Box<dyn Error>> {
    use peat_gateway_client::types::NewOrganization;
    use peat_gateway_client::{Client, requests};

    let client = Client::builder(urls).token(&token).build()?;
    let acme = NewOrganization { org_id: "acme".into(), display_name: "Acme".into(), quotas: None };
    client.call(requests::create_organization(&acme)).await?;
    for organization in client.list(requests::list_organizations()).await?.decode()? {
        println!("{}", organization.display_name);
    }
    Ok(())
}

#[test]
fn the_example_is_the_one_in_the_manual() {
    let page = fs::read_to_string(root().join("docs/reference/api.md")).unwrap();
    let (_, rest) = page.split_once("```rust\n").unwrap();
    let (documented, _) = rest.split_once("```").unwrap();
    let documented =
        documented.replace(r#"["https://gateway-0:8080", "https://gateway-1:8080"]"#, "urls");
    let source = fs::read_to_string(root().join("tests/it/client_example.rs")).unwrap();
    assert!(source.replace("\n    ", "\n").contains(&documented), "{documented}");
}

#[test]
fn the_example_and_the_documented_names_work() {
    site::run(async || {
        let cluster = Cluster::start_relaxed(1).await;
        let urls = vec![cluster.nodes[0].url()];
        Box::pin(example(urls.clone(), ADMIN_TOKEN.to_owned())).await.unwrap();

        let http = reqwest::Client::builder().no_proxy();
        let client = Client::builder(urls).http(http).token(ADMIN_TOKEN).build().unwrap();
        for app in ["field", "harbor"] {
            let mut formation = FormationSpec::default();
            formation.app_id = Some(app.to_owned());
            let request = specs::create_formation("acme", &formation).idempotency_key(app);
            client.call(request.clone()).await.unwrap();
            client.call(request).await.expect("the result is replayed");
        }
        let mut sink = SinkSpec::default();
        sink.sink_type = serde_json::from_value(json!({"File": {"name": "out"}})).unwrap();
        client.call(specs::create_sink("acme", &sink)).await.unwrap();

        let first = PageQuery { limit: Some(1), cursor: None };
        let page = client.send(requests::list_formations("acme").query(&first)).await.unwrap();
        assert!(page.next_parameter("cursor").is_some());
        assert_eq!(page.decode_items().unwrap().len(), 1);
        assert!(!matches!(page.decode_tolerant(), Decoded::Unknown(_)));

        let patch = OrganizationPatch { display_name: Some("Renamed".into()), quotas: None };
        let stale = requests::update_organization("acme", &patch).if_match(Some(999_999));
        let error = client.call(stale).await.unwrap_err();
        assert_eq!(error.code(), Some("precondition_failed"));
        assert!(!error.is_outcome_unknown());

        let mut export = client.stream(requests::export_audit("acme")).await.unwrap();
        assert!(export.chunk().await.unwrap().is_some());
    });
}
