//! Tests that use real sockets on loopback.

use std::time::Duration;

use reqwest::Client;
use serde_json::json;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(10);

struct TestServer {
    url: String,
    cluster: Arc<Memory>,
    shutdown: CancellationToken,
    task: tokio::task::JoinHandle<()>,
}

async fn start() -> TestServer {
    peat_gateway_crypto::tls::install_provider();
    let (service, cluster) = service();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let shutdown = CancellationToken::new();
    let settings = settings(Access::Tokens(Tokens::new([TOKEN])));
    let task = tokio::spawn(serve(listener, service, settings, shutdown.clone()));
    TestServer { url, cluster, shutdown, task }
}

#[tokio::test]
async fn a_live_stream_closes_and_rejections_are_audited_when_the_node_drains() {
    let served = start().await;
    let client = Client::new();
    let orgs = format!("{}/orgs", served.url);
    let body = serde_json::json!({"org_id": "acme", "display_name": "Acme"});
    let created = client.post(&orgs).bearer_auth(TOKEN).json(&body).send().await.unwrap();
    assert_eq!(created.status(), 201);
    for _ in 0..3 {
        assert_eq!(client.get(&orgs).send().await.unwrap().status(), 401);
    }
    let stream = format!("{orgs}/acme/journal/stream");
    let stream = client.get(stream).bearer_auth(TOKEN).send().await.unwrap();
    assert_eq!(stream.status(), 200);
    assert_eq!(stream.headers()["content-type"], "text/event-stream");
    served.shutdown.cancel();
    let body = tokio::time::timeout(TIMEOUT, stream.bytes()).await.unwrap().unwrap();
    assert!(body.is_empty());
    tokio::time::timeout(TIMEOUT, served.task).await.unwrap().unwrap();
    assert!(client.get(&orgs).send().await.is_err());
    let keyring = Keyring::plaintext();
    let service = Service::over(served.cluster, keyring, Settings::default());
    let call = peat_gateway_control::Call {
        caller: peat_gateway_control::Caller::Admin,
        source: String::new(),
        request_id: String::new(),
        idempotency: None,
        reason: None,
        consistency: peat_gateway_cluster::Consistency::default(),
    };
    let entries =
        service.audit.search(&call, None, Default::default(), 10).await.unwrap().value.entries;
    let denial = entries.iter().find(|entry| entry.target == "GET /orgs").unwrap();
    assert_eq!((denial.count, denial.result.as_str()), (3, "unauthenticated"));
    assert_eq!(denial.actor.source, "127.0.0.1");
}

#[tokio::test]
async fn a_device_with_an_invalid_token_is_audited_under_its_formation() {
    let served = start().await;
    let client = Client::new();
    let post = |path: &str, body: &Value| client.post(format!("{}{path}", served.url)).json(body);
    for (path, body) in [
        ("/orgs", json!({"org_id": "acme", "display_name": "Acme"})),
        ("/orgs/acme/formations", json!({"app_id": "alpha"})),
    ] {
        let created = post(path, &body).bearer_auth(TOKEN).send().await.unwrap();
        assert_eq!(created.status(), 201);
    }
    let body = enrollment::device(1, "drone", &json!({"token": "peat_A_b"}));
    for _ in 0..3 {
        let rejected = post("/orgs/acme/formations/alpha/enroll", &body).send().await.unwrap();
        assert_eq!(rejected.status(), 401);
    }
    let invented = post("/orgs/acme/formations/canary/enroll", &body).send().await.unwrap();
    assert!(invented.status().is_client_error());
    served.shutdown.cancel();
    tokio::time::timeout(TIMEOUT, served.task).await.unwrap().unwrap();

    let cluster = served.cluster;
    let service = Service::over(cluster.clone(), Keyring::plaintext(), Settings::default());
    let access = Access::Tokens(Tokens::new([TOKEN]));
    let gateway = Gateway { router: router(service, settings(access)), cluster };
    let denials = "/orgs/acme/audit/refused-devices";
    let found = gateway.get(&format!("{denials}?app_id=alpha")).await.json();
    assert_eq!(found.as_array().unwrap().len(), 1, "{found}");
    assert_eq!(found[0]["target"], "POST /orgs/{org_id}/formations/{app_id}/enroll acme/alpha");
    assert_eq!((&found[0]["result"], &found[0]["count"]), (&json!("token_refused"), &json!(3)));
    assert_eq!(found[0]["actor"]["source"], "127.0.0.1");
    assert_eq!(gateway.get(denials).await.json(), found);
    assert_eq!(gateway.get(&format!("{denials}?app_id=beta")).await.json(), json!([]));
    // A nonexistent formation name sent by a device is not recorded in the audit log.
    let chain = gateway.get("/cluster/audit").await.json().to_string();
    assert!(chain.contains("proof_refused") && !chain.contains("canary"), "{chain}");
}

/// Opens an HTTP/2 connection, which the returned task drives.
async fn connect(
    served: &TestServer,
) -> (hyper::client::conn::http2::SendRequest<Body>, tokio::task::JoinHandle<hyper::Result<()>>) {
    let address = served.url.strip_prefix("http://").unwrap();
    let stream = tokio::net::TcpStream::connect(address).await.unwrap();
    let executor = hyper_util::rt::TokioExecutor::new();
    let io = hyper_util::rt::TokioIo::new(stream);
    let (client, connection) = hyper::client::conn::http2::handshake(executor, io).await.unwrap();
    (client, tokio::spawn(connection))
}

fn get(served: &TestServer, path: &str) -> Request<Body> {
    let request = Request::get(format!("{}{path}", served.url));
    request.header("authorization", format!("Bearer {TOKEN}")).body(Body::empty()).unwrap()
}

/// Creates an organization, and opens the live stream of its journal.
async fn live_stream(
    served: &TestServer,
    client: &mut hyper::client::conn::http2::SendRequest<Body>,
) -> hyper::Response<hyper::body::Incoming> {
    let body = r#"{"org_id":"acme","display_name":"Acme"}"#;
    let create = Request::post(format!("{}/orgs", served.url))
        .header("authorization", format!("Bearer {TOKEN}"))
        .header("content-type", "application/json")
        .body(Body::from(body))
        .unwrap();
    assert_eq!(client.send_request(create).await.unwrap().status(), 201);
    let stream = client.send_request(get(served, "/orgs/acme/journal/stream")).await.unwrap();
    assert_eq!(stream.status(), 200);
    stream
}

#[tokio::test]
async fn a_live_stream_does_not_block_other_requests_and_closes_with_its_connection_on_drain() {
    let served = start().await;
    let (mut client, connection) = connect(&served).await;
    let stream = live_stream(&served, &mut client).await;
    // More requests than the connection allows concurrently. They queue, but never behind the live stream.
    let requests = (0..400).map(|_| {
        let mut client = client.clone();
        let request = get(&served, "/orgs/acme");
        async move { client.send_request(request).await.unwrap().status() }
    });
    let statuses = tokio::time::timeout(TIMEOUT, futures_util::future::join_all(requests)).await;
    assert!(statuses.unwrap().iter().all(|status| *status == 200));
    served.shutdown.cancel();
    let ended =
        tokio::time::timeout(TIMEOUT, axum::body::to_bytes(Body::new(stream.into_body()), 1));
    assert!(ended.await.unwrap().unwrap().is_empty());
    drop(client);
    tokio::time::timeout(TIMEOUT, served.task).await.unwrap().unwrap();
    // The server sends GOAWAY first, so the connection closes without an error.
    tokio::time::timeout(TIMEOUT, connection).await.unwrap().unwrap().unwrap();
}

#[tokio::test]
async fn requests_of_a_disconnected_client_are_dropped() {
    let served = start().await;
    let (mut client, connection) = connect(&served).await;
    let stream = live_stream(&served, &mut client).await;
    connection.abort();
    drop((client, stream));
    // If the abandoned stream were still running, the drain would wait for it.
    served.shutdown.cancel();
    tokio::time::timeout(TIMEOUT / 2, served.task).await.unwrap().unwrap();
}
