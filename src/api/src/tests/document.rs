use std::path::Path;

use super::*;

/// The path of the committed document.
const FILE: &str = "docs/reference/openapi.json";

#[test]
fn the_committed_openapi_document_is_the_one_that_is_served() {
    let (_, document) = routes().split_for_parts();
    let text = openapi::render(&document);
    let root = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let path = Path::new(&root).join("../..").join(FILE);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, &text).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(committed == text, "{FILE} is stale; run this test again with UPDATE=1");
}

#[tokio::test]
async fn the_document_is_served_and_complete() {
    let gateway = Gateway::with_acme().await;
    let document = gateway.get("/openapi.json").await.json();
    assert!(document["openapi"].as_str().unwrap().starts_with("3.1"));
    let tags = document["tags"].as_array().unwrap();
    let mut ids = std::collections::BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let what = format!("{method} {path}");
            for tag in operation["tags"].as_array().unwrap() {
                assert!(tags.iter().any(|listed| listed["name"] == *tag), "{what}: {tag}");
            }
            assert!(ids.insert(operation["operationId"].to_string()), "{what} has another's ID");
            assert!(operation["summary"].is_string(), "{what}");
            assert!(operation["responses"]["default"]["content"].is_object(), "{what}");
            let responses = operation["responses"].as_object().unwrap();
            let described = |response: &Value| response["description"].as_str() != Some("");
            assert!(responses.values().all(described), "{what}");
            let public = auth::is_public(path);
            assert_eq!(operation["security"].is_array(), !public, "{what}");
            let named: Vec<_> = operation["parameters"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|parameter| parameter["in"] == "path")
                .collect();
            assert_eq!(named.len(), path.matches('{').count(), "{what}");
        }
    }
}

#[test]
fn every_role_and_action_field_lists_its_known_values() {
    let rendered = openapi::render(&routes().split_for_parts().1);
    let document: Value = serde_json::from_str(&rendered).unwrap();
    for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
        for field in ["role", "action"].map(|field| &schema["properties"][field]) {
            assert_eq!(field["type"] == "string", field["anyOf"][0]["enum"].is_array(), "{name}");
        }
    }
}
