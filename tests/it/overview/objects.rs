//! Individual resources: names, authors, quotas, dry runs, and response caching and compression.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Fixture, column, page};
use crate::support::deliveries::text;

pub(super) async fn sinks_have_names_and_authors(fixture: &Fixture) {
    for path in ["/orgs/acme", "/orgs/acme/formations/depot", &fixture.sink] {
        assert_eq!(fixture.get(path).await["changed_by"], "admin");
        let changed = fixture.request(&format!("PATCH {path}"), Some(&json!({})), 200).await;
        assert!(text(&changed, "changed_by").contains("org-admin"), "{changed}");
        assert!(changed["changed_at"].as_u64() > changed["created_at"].as_u64(), "{changed}");
    }
    let url = fixture.cluster.nodes[0].url();
    let hook =
        fixture.run(&format!("sink create --org acme --name hook --webhook {url}/in")).json();
    assert_eq!(hook["name"], "hook");
    let id = text(&hook, "sink_id");
    let names = fixture.run(&format!("sink credentials {id} --org acme")).json();
    assert_eq!(names, json!({ "fields": ["signing_secret"], "set_at": hook["created_at"] }));
    for (name, status) in [("Orders", 409), ("a\u{202e}b", 400), (&"x".repeat(129), 400), ("", 200)]
    {
        let response = fixture
            .request(
                &format!("PATCH /orgs/acme/sinks/{id}"),
                Some(&json!({ "name": name })),
                status,
            )
            .await;
        assert!(response["name"].is_null());
    }
}

pub(super) async fn usage_and_dry_runs_count(fixture: &Fixture) {
    let removal = fixture.run("org delete acme --dry-run").json();
    for (what, count) in [
        ("formations", 2),
        ("certificates", 2),
        ("tokens", 1),
        ("waiting_devices", 1),
        ("documents", 25),
        ("sinks", 2),
    ] {
        assert_eq!(removal[what], count, "{what}");
    }
    let removal = fixture.run("formation delete depot --org acme --dry-run").json();
    assert_eq!([&removal["certificates"], &removal["documents"]], [2, 0]);
    assert_eq!(
        fixture.request(&format!("DELETE {}?dry_run=true", fixture.sink), None, 200).await["sinks"],
        1
    );
    fixture.request(&format!("DELETE {}?dry_run=yes", fixture.sink), None, 400).await;
    fixture.request("DELETE /orgs/rival/formations/depot?dry_run=true", None, 404).await;
    assert!(fixture.run("org delete acme --dry-run --if-match 1").stderr.contains("revision"));

    let usage = fixture.run("org usage acme").json();
    assert_eq!(usage["formations"], json!({ "used": 2, "allowed": 10 }));
    assert_eq!(usage["sinks"], json!({ "used": 2, "allowed": 5 }));
    assert_eq!(column(&usage["by_formation"], "/documents/used"), [0, 25]);
    fixture.request("GET /orgs/rival/usage", None, 404).await;
}

pub(super) async fn responses_have_etags_and_are_compressed(fixture: &Fixture) {
    let get = async |path, tag: &str| {
        fixture
            .any
            .send(Method::GET, path, None, &[("if-none-match", tag)])
            .await
            .expect("a response")
    };
    for path in ["/orgs", "/orgs/acme"] {
        let first = get(path, "\"0\"").await;
        assert_eq!(
            first.header("content-security-policy"),
            Some("default-src 'none'; frame-ancestors 'none'")
        );
        assert_eq!(first.header("cache-control"), Some("private, no-cache"));
        let tag = first.header("etag").expect("a tag");
        let again = get(path, tag).await;
        assert_eq!((again.status, again.body.as_str()), (304, ""));
        fixture.any.patch("/orgs/acme", &json!({ "display_name": path })).await;
        assert_eq!(get(path, tag).await.status, 200);
    }
    let secret = get("/orgs/acme/formations/depot/credentials", "*").await;
    assert_eq!((secret.status, secret.header("cache-control")), (200, Some("no-store")));

    let path = "/certificates?app_id=depot";
    let headers =
        [("accept-encoding", "br, gzip"), ("authorization", &format!("Bearer {}", fixture.tenant))];
    let packed = page::fetch(&fixture.cluster, path, &headers).await;
    assert_eq!(packed.headers()["content-encoding"], "gzip");
    let packed = packed.bytes().await.expect("a body");
    let unpacked: Value =
        serde_json::from_reader(flate2::read::GzDecoder::new(&*packed)).expect("JSON");
    assert_eq!(unpacked, fixture.get(path).await);
}

pub(super) async fn the_document_names_headers(fixture: &Fixture) {
    let document = fixture.any.read("/openapi.json").await;
    let orgs = &document["paths"]["/orgs"];
    for (method, status, header) in [
        ("get", "200", "Link"),
        ("get", "200", "ETag"),
        ("post", "201", "Location"),
        ("post", "default", "Retry-After"),
    ] {
        assert!(orgs[method]["responses"][status]["headers"][header].is_object(), "{header}");
    }
    let parameters = &orgs["get"]["parameters"];
    assert!(column(parameters, "/name").contains(&json!("x-peat-min-index")));
    assert!(!column(parameters, "/required").contains(&json!(true)));
    for rest in document.to_string().split("#/components/schemas/").skip(1) {
        let name = rest.split('"').next().expect("a name");
        assert!(document["components"]["schemas"][name].is_object(), "{name} is missing");
    }
}
