use super::*;

#[test]
fn path_segments_are_escaped_and_a_base_path_is_kept() {
    let base = Url::parse("http://localhost:1/office/").unwrap();
    let call = Call::get(&["orgs", "a/b", "units:é"]).query("limit", 5);
    let url = call.url(&base).unwrap();
    assert_eq!(url.as_str(), "http://localhost:1/office/orgs/a%2Fb/units:%C3%A9?limit=5");
}

#[test]
fn the_next_page_is_found_in_header_or_body() {
    let answer = Answer {
        bytes: Vec::new(),
        body: Value::Null,
        next: next_link("</a>; rel=\"prev\", </orgs?cursor=a%20b&limit=2>; rel=\"next\""),
    };
    assert_eq!(next_cursor(&answer).as_deref(), Some("a b"));
    let answer =
        Answer { bytes: Vec::new(), body: serde_json::json!({"next_cursor": "x"}), next: None };
    assert_eq!(next_cursor(&answer).as_deref(), Some("x"));
    let answer = Answer { bytes: Vec::new(), body: serde_json::json!([]), next: None };
    assert_eq!(next_cursor(&answer), None);
}

#[test]
fn every_failure_has_the_exit_code_of_its_kind() {
    let problem = |status, code: &str| {
        CallError::Problem { status, code: code.into(), detail: String::new() }.exit()
    };
    assert_eq!(problem(404, "not_found"), Exit::NotFound);
    assert_eq!(problem(409, "already_exists"), Exit::Refused);
    assert_eq!(problem(401, "unauthenticated"), Exit::Forbidden);
    assert_eq!(problem(429, "quota_exceeded"), Exit::Unavailable);
    assert_eq!(problem(503, "unknown_outcome"), Exit::UnknownOutcome);
    assert_eq!(problem(500, "internal"), Exit::Failed);
}

#[tokio::test]
async fn the_next_url_is_tried_and_all_failing_is_unavailable() {
    drop(rustls::crypto::ring::default_provider().install_default());
    let closed = || format!("http://127.0.0.1:{}", crate::ports::free());
    let live = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", live.local_addr().unwrap());
    let router = axum::Router::new()
        .route("/orgs", axum::routing::get(|| async { axum::Json(serde_json::json!([1, 2])) }));
    let server = tokio::spawn(async move { axum::serve(live, router).await });
    let client = Client::new(&[closed(), url], None, None).unwrap();
    assert_eq!(client.list(Call::get(&["orgs"])).await.unwrap().len(), 2);
    server.abort();
    let client = Client::new(&[closed(), closed()], None, None).unwrap();
    let error = client.call(Call::get(&["orgs"])).await.unwrap_err();
    assert_eq!(error.exit(), Exit::Unavailable, "{error}");
}
