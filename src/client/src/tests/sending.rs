//! Failover, retries, pagination and encoding, against servers that follow a script.

use std::sync::{Arc, Mutex};

use peat_gateway_api_types::TwoPersonRule;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpSocket};

use crate::{Client, Decoded, Error, Request, requests};

/// A script entry that closes the connection after reading the request.
const HANG_UP: &str = "";
/// A script entry whose body is shorter than its declared length.
const CUT_OFF: &str = "200 OK\n\n{\"enabled\": ";
const APPLIED: &str = "200 OK\n\n{\"enabled\": true}";
const UNAVAILABLE: &str = "503 Unavailable\nretry-after: 0\n\n{\"code\": \"unavailable\"}";
const UNKNOWN: &str = "504 Timeout\n\n{\"code\": \"unknown_outcome\"}";

/// A server that sends one scripted response per connection, and records the request heads.
struct Server {
    url: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Server {
    async fn start(script: &'static [&'static str]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("a bound socket"));
        let requests = Arc::default();
        tokio::spawn(serve(listener, script, Arc::clone(&requests)));
        Self { url, requests }
    }

    fn requests(&self) -> Vec<String> {
        self.requests.lock().expect("no panic").clone()
    }

    fn keys(&self) -> Vec<String> {
        let key = |head: &String| header(head, "idempotency-key").expect("a key").to_owned();
        self.requests().iter().map(key).collect()
    }
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

async fn serve(
    listener: TcpListener,
    script: &[&str],
    requests: Arc<Mutex<Vec<String>>>,
) -> std::io::Result<()> {
    for response in script {
        let mut connection = BufReader::new(listener.accept().await?.0);
        let mut head = String::new();
        while connection.read_line(&mut head).await? > 2 {}
        let length = header(&head, "content-length").and_then(|length| length.parse().ok());
        connection.read_exact(&mut vec![0; length.unwrap_or(0)]).await?;
        requests.lock().expect("no panic").push(head);
        if let Some((head, body)) = response.split_once("\n\n") {
            let head = head.replace('\n', "\r\n");
            let length = body.len() + usize::from(*response == CUT_OFF);
            let text = format!(
                "HTTP/1.1 {head}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
            );
            connection.write_all(text.as_bytes()).await?;
        }
    }
    Ok(())
}

fn client(urls: &[&str], retries: usize) -> Client {
    let http = reqwest::Client::builder().no_proxy();
    Client::builder(urls).http(http).retries(retries).build().expect("valid URLs")
}

fn write() -> Request<TwoPersonRule> {
    requests::set_two_person_rule("acme", &TwoPersonRule { enabled: true })
}

#[tokio::test]
async fn an_unknown_enum_value_affects_only_its_own_object() {
    const HITS: &str = concat!(
        "200 OK\n\n",
        r#"[{"kind": "sink", "name": "a", "path": "/a", "added": 1},"#,
        r#" {"kind": "satellite", "name": "b", "path": "/b"}]"#
    );
    const HEALTH: &str = "200 OK\n\n{\"status\": \"dormant\", \"version\": \"9\"}";
    let server = Server::start(&[HITS, HEALTH, APPLIED, APPLIED]).await;
    let client = client(&[&server.url], 0);

    let hits = client.list(requests::search()).await.unwrap();
    assert!(hits.decode().is_err());
    let [Decoded::Known(known), Decoded::Unknown(unknown)] = &hits.decode_items().unwrap()[..]
    else {
        panic!("expected a known and an unknown item");
    };
    assert_eq!((known.name.as_str(), &unknown["kind"]), ("a", &json!("satellite")));

    let health = client.send(requests::health()).await.unwrap().decode_tolerant();
    assert!(matches!(health, Decoded::Unknown(json) if json["status"] == "dormant"));
    let rule = client.send(write()).await.unwrap().decode_tolerant();
    assert!(matches!(rule, Decoded::Known(TwoPersonRule { enabled: true })));
    let not_a_list = client.send(requests::search()).await.unwrap().decode_items();
    assert!(matches!(not_a_list, Err(Error::Unexpected { .. })));
}

#[tokio::test]
async fn the_next_url_is_tried_if_a_node_is_unreachable() {
    // A bound socket that doesn't listen refuses connections, and no other test can take its port.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let closed = format!("http://{}", socket.local_addr().unwrap());
    let server = Server::start(&[APPLIED]).await;
    assert!(client(&[&closed, &server.url], 0).call(write()).await.unwrap().enabled);
    let error = client(&[&closed], 1).call(write()).await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. }), "{error}");
}

#[tokio::test]
async fn all_attempts_of_a_write_use_one_key_and_the_next_write_uses_another() {
    let server = Server::start(&[HANG_UP, UNAVAILABLE, UNKNOWN, APPLIED, APPLIED, APPLIED]).await;
    let client = client(&[&server.url], 3);
    client.call(write()).await.unwrap();
    client.call(write()).await.unwrap();
    client.call(write().idempotency_key("mine")).await.unwrap();
    let mut keys = server.keys();
    assert_eq!(keys.len(), 6);
    keys.dedup();
    assert_eq!((keys.len(), keys[2].as_str()), (3, "mine"));
}

#[tokio::test]
async fn a_later_failure_does_not_hide_an_unknown_outcome() {
    let scripts: [&[&str]; 3] = [
        &[HANG_UP, UNAVAILABLE],
        &[UNKNOWN, "401 Unauthorized\n\n{}"],
        &["502 Bad Gateway\n\n<html>", UNAVAILABLE],
    ];
    for script in scripts {
        let server = Server::start(script).await;
        let error = client(&[&server.url], 1).call(write()).await.unwrap_err();
        assert!(error.is_outcome_unknown(), "{script:?}: {error}");
        assert_eq!(server.requests().len(), 2);
    }
}

#[tokio::test]
async fn a_write_has_an_unknown_outcome_after_an_internal_error_or_an_incomplete_response() {
    let scripts: [&[&str]; 4] = [
        &["500 Internal\n\n{\"code\": \"internal\"}"],
        &["500 Internal\n\n<html>"],
        &[CUT_OFF],
        &["200 OK\n\n{"],
    ];
    for script in scripts {
        let server = Server::start(script).await;
        let error = client(&[&server.url], 0).call(write()).await.unwrap_err();
        assert!(error.is_outcome_unknown(), "{script:?}: {error}");
    }
    let server = Server::start(&[CUT_OFF, APPLIED]).await;
    assert!(client(&[&server.url], 1).call(write()).await.unwrap().enabled);
}

#[tokio::test]
async fn a_test_event_is_not_sent_again_to_any_node_after_an_unknown_outcome() {
    let scripts: [&[&str]; 3] = [&[HANG_UP, APPLIED], &[UNKNOWN, APPLIED], &[CUT_OFF, APPLIED]];
    for script in scripts {
        let server = Server::start(script).await;
        let client = client(&[&server.url, &server.url], 3);
        let error = client.send(requests::test_sink("acme", "1")).await.unwrap_err();
        assert!(error.is_outcome_unknown(), "{script:?}: {error}");
        assert_eq!(server.requests().len(), 1, "{script:?}");
    }
}

#[tokio::test]
async fn rejections_and_long_waits_are_not_retried() {
    let scripts: [(&[&str], _); 2] = [
        (&["409 Conflict\n\n{\"code\": \"already_exists\"}", APPLIED], "already_exists"),
        (&["507 Full\nretry-after: 10\n\n{\"code\": \"no_space\"}", APPLIED], "no_space"),
    ];
    for (script, code) in scripts {
        let server = Server::start(script).await;
        let error = client(&[&server.url], 3).call(write()).await.unwrap_err();
        assert_eq!(error.code(), Some(code));
    }
}

#[tokio::test]
async fn a_cluster_operation_is_retried_only_if_it_had_no_effect() {
    let server = Server::start(&[UNAVAILABLE, UNKNOWN, "204 No Content\n\n"]).await;
    let error = client(&[&server.url], 3).call(requests::init_cluster()).await.unwrap_err();
    assert_eq!(error.code(), Some("unknown_outcome"));
}

#[tokio::test]
async fn a_list_follows_every_link_and_keeps_the_query() {
    let server = Server::start(&[
        "200 OK\nlink: </a>; rel=\"prev\", </orgs?x=a,b&cursor=a%20b>; rel=\"next\"\n\n[1, 2]",
        "200 OK\nlink: </orgs?cursor=c>; rel=\"next\"\n\n[]",
        "200 OK\n\n[3]",
    ])
    .await;
    let request = requests::list_organizations().query(&[("limit", 2)]);
    let all = client(&[&server.url], 0).list(request).await.unwrap();
    assert_eq!(all.json(), &json!([1, 2, 3]));
    assert!(matches!(all.decode(), Err(Error::Unexpected { .. })), "numbers aren't organizations");
    let heads = server.requests();
    let targets: Vec<_> = heads.iter().map(|head| head.split(' ').nth(1).unwrap()).collect();
    assert_eq!(targets, ["/orgs?limit=2", "/orgs?limit=2&cursor=a+b", "/orgs?limit=2&cursor=c"]);
}

#[tokio::test]
async fn a_list_is_whole_or_fails_however_its_pages_are_linked() {
    for (position, is_known) in [("after", true), ("before", true), ("offset", false)] {
        let first = format!("200 OK\nlink: </letters?{position}=2>; rel=\"next\"\n\n[1, 2]");
        let server = Server::start(vec![&*first.leak(), "200 OK\n\n[3]"].leak()).await;
        let all = client(&[&server.url], 0).list(requests::list_letters("acme", "hook")).await;
        assert_eq!(all.ok().map(|all| all.json().clone()), is_known.then(|| json!([1, 2, 3])));
    }
}

#[tokio::test]
async fn ids_and_reasons_are_escaped_and_a_base_path_is_kept() {
    let server = Server::start(&["200 OK\n\n{}"]).await;
    let client = Client::builder([format!("{}/gateway/", server.url)])
        .http(reqwest::Client::builder().no_proxy())
        .token("secret")
        .audit_reason(Some("a\nb".to_owned()))
        .build()
        .unwrap();
    client.send(requests::get_document("acme", "a/b", "units:é").if_match(Some(7))).await.unwrap();
    let head = &server.requests()[0];
    let path = "GET /gateway/orgs/acme/formations/a%2Fb/documents/units:%C3%A9 ";
    assert!(head.starts_with(path), "{head}");
    assert_eq!(header(head, "x-peat-reason"), Some("a%0Ab"));
    assert_eq!(header(head, "if-match"), Some("\"7\""));
    assert_eq!(header(head, "authorization"), Some("Bearer secret"));
    assert!(!format!("{client:?}").contains("secret"));
}

#[tokio::test]
async fn a_dot_segment_is_rejected_because_it_would_address_another_resource() {
    let server = Server::start(&["204 No Content\n\n"]).await;
    let request = requests::delete_formation("acme", "..");
    let error = client(&[&server.url], 0).send(request).await.unwrap_err();
    assert!(matches!(error, Error::Usage(_)), "{error}");
}
