use super::*;

pub(super) fn request(method: &str, path: &str, headers: &[(&str, &str)]) -> Request<Body> {
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.body(Body::empty()).unwrap()
}

/// Returns the method and path of every non-public route. `tests/it/access/routes.txt` lists the routes that
/// each role may call.
pub(super) fn protected() -> Vec<(String, String)> {
    let (_, document) = routes().split_for_parts();
    let document: Value = serde_json::from_str(&openapi::render(&document)).unwrap();
    let mut served = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for method in item.as_object().unwrap().keys() {
            if !auth::is_public(path) {
                served.push((method.to_uppercase(), path.clone()));
            }
        }
    }
    served
}

#[test]
fn metrics_and_audit_targets_name_the_method_of_every_route() {
    for (method, path) in protected() {
        assert_eq!(metrics::method_label(&method.parse().unwrap()), method, "{path}");
    }
}

#[tokio::test]
async fn every_protected_route_needs_the_token() {
    let gateway = Gateway::with_acme().await;
    for (method, path) in &protected() {
        let path = path.replace(['{', '}'], "");
        for headers in [
            vec![],
            vec![("authorization", "Bearer wrong")],
            vec![("authorization", "Bearer ")],
            vec![("authorization", "Basic YTpi")],
            vec![("authorization", TOKEN)],
        ] {
            // Once a token is configured, loopback requests need it too.
            let request = request(method, &path, &[headers, vec![("host", "localhost")]].concat());
            let response = gateway.send(request, "127.0.0.1:1000").await;
            assert_eq!(response.problem(401, "unauthenticated")["subcode"], "unknown_credential");
            assert!(response.header("www-authenticate").starts_with("Bearer"), "{method} {path}");
        }
    }
    for path in auth::PUBLIC {
        let response = gateway.send(request("GET", path, &[]), "192.0.2.1:1000").await;
        assert_eq!(response.status, StatusCode::OK, "{path}");
    }
    // A token grants access to more metrics, so an invalid token is rejected and counted.
    let guess = request("GET", "/metrics", &[("authorization", "Bearer wrong")]);
    gateway.send(guess, "192.0.2.1:1000").await.problem(401, "unauthenticated");
}

#[tokio::test]
async fn any_configured_token_is_accepted_except_an_empty_one() {
    let gateway = Gateway::new(Access::Tokens(Tokens::new(["", "one", "two"])));
    for (token, status) in [("one", 200), ("two", 200), ("", 401), ("three", 401)] {
        let header = format!("Bearer {token}");
        let request = request("GET", "/orgs", &[("authorization", &header)]);
        let response = gateway.send(request, "192.0.2.1:1000").await;
        assert_eq!(response.status.as_u16(), status, "{token}");
    }
    assert!(!format!("{:?}", Tokens::new(["secret"])).contains("secret"));
}

#[tokio::test]
async fn without_a_token_only_this_machine_is_served() {
    let gateway = Gateway::new(Access::Loopback);
    let local = "127.0.0.1:1000";
    for (from, headers) in [
        (local, vec![("host", "localhost:8080")]),
        (local, vec![("host", "127.0.0.1")]),
        ("[::1]:1000", vec![("host", "[::1]:8080")]),
        ("[::ffff:127.0.0.1]:1000", vec![("host", "LOCALHOST")]),
        (local, vec![("host", "localhost"), ("origin", "http://localhost:8080")]),
    ] {
        let response = gateway.send(request("GET", "/orgs", &headers), from).await;
        assert_eq!(response.status, StatusCode::OK, "{from} {headers:?}");
    }
    for (from, headers) in [
        ("192.0.2.1:1000", vec![("host", "localhost")]),
        (local, vec![]),
        (local, vec![("host", "evil.example")]),
        (local, vec![("host", "localhost.evil.example")]),
        (local, vec![("host", "localhost"), ("host", "localhost")]),
        (local, vec![("host", "localhost"), ("origin", "http://evil.example")]),
        (local, vec![("host", "localhost"), ("origin", "null")]),
        (local, vec![("host", "localhost"), ("x-forwarded-for", "192.0.2.1")]),
        (local, vec![("host", "localhost"), ("forwarded", "for=192.0.2.1")]),
    ] {
        let response = gateway.send(request("GET", "/orgs", &headers), from).await;
        response.problem(403, "loopback_only");
    }
}

#[tokio::test]
async fn an_open_gateway_serves_everyone_but_denies_mesh_credentials_and_snapshots() {
    let gateway = Gateway::new(Access::Open);
    let from = "192.0.2.1:1000";
    assert_eq!(gateway.send(request("GET", "/orgs", &[]), from).await.status, StatusCode::OK);
    let path = "/orgs/acme/formations/alpha/credentials";
    gateway.send(request("GET", path, &[]), from).await.problem(403, "forbidden");
    // A caller who could set the policy to `Open` could get the credentials by enrolling.
    let mut admit =
        request("PATCH", "/orgs/acme/formations/alpha", &[("content-type", "application/json")]);
    *admit.body_mut() = Body::from(r#"{"enrollment_policy":"Open"}"#);
    gateway.send(admit, from).await.problem(403, "forbidden");
    let snapshot = gateway.send(request("GET", "/cluster/snapshot", &[]), from).await;
    snapshot.problem(403, "forbidden");
}
