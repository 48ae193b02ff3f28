//! The API and the CLI behind real nginx and HAProxy, and beside another gateway.

use axum::Router;
use axum::http::StatusCode;
use axum::response::{Html, Redirect};
use reqwest::Method;
use serde_json::{Value, json};

use crate::support::browser::{Browser, Step};
use crate::support::cli::{finish, text};
use crate::support::cluster::{ADMIN_TOKEN, Cluster, command};
use crate::support::ports;
use crate::support::reverse_proxy::{PROXIES, ReverseProxy};
use crate::support::site::{Device, Site, TIMEOUT, run};

/// Keys that a proxy would change in a path, into each other or into another route.
const KEYS: [&str; 8] =
    ["t:a/b", "t:a//b", "t:a/../t:b", "t:b/status", "t:a%2Fb", "t:a\\b;c", "t:ü ?#+&=", "t:b"];

#[test]
fn documents_streams_and_conditional_requests_pass_through_each_proxy() {
    run(async || {
        for kind in PROXIES {
            let site = Site::start(1, vec![("PEAT_TRUSTED_PROXIES", "127.0.0.1".to_owned())]).await;
            let proxy =
                ReverseProxy::start(kind, ports::free(), site.cluster.nodes[0].http_port).await;
            let mut device = site.join("truck", "");
            streams_arrive_at_once(&proxy, &mut device).await;
            conditional_requests_work(&proxy).await;
            every_key_is_read_and_erased(&site, &proxy, &mut device).await;
        }
    });
}

/// Starts a request that accepts compression, as a browser's does.
fn request(proxy: &ReverseProxy, method: Method, path: &str) -> reqwest::RequestBuilder {
    let request = proxy.client().build().unwrap().request(method, format!("{}{path}", proxy.url));
    request.timeout(TIMEOUT).bearer_auth(ADMIN_TOKEN).header("accept-encoding", "gzip")
}

async fn streams_arrive_at_once(proxy: &ReverseProxy, device: &mut Device) {
    device.write("notes:first", "today");
    for (path, expected) in
        [("/orgs/acme/journal/stream?after=0", "notes:first"), ("/watch?topics=changed", "hello")]
    {
        let mut stream =
            request(proxy, Method::GET, path).send().await.unwrap().error_for_status().unwrap();
        let is_compressed = stream.headers().contains_key("content-encoding");
        let mut decoder = flate2::write::GzDecoder::new(Vec::new());
        while !String::from_utf8_lossy(decoder.get_ref()).contains(expected) {
            let chunk = stream.chunk().await.expect(path).unwrap();
            let output: &mut dyn std::io::Write =
                if is_compressed { &mut decoder } else { decoder.get_mut() };
            output.write_all(&chunk).and_then(|()| output.flush()).unwrap();
        }
    }
}

async fn conditional_requests_work(proxy: &ReverseProxy) {
    let read = request(proxy, Method::GET, "/orgs/acme").send().await.unwrap();
    let tag = read.headers()["etag"].to_str().unwrap();
    assert!(tag.starts_with("W/"), "the proxy compresses the response");
    let unchanged = request(proxy, Method::GET, "/orgs/acme").header("if-none-match", tag);
    assert_eq!(unchanged.send().await.unwrap().status(), 304);
    for status in [200, 412] {
        let change = request(proxy, Method::PATCH, "/orgs/acme").header("if-match", tag);
        let change = change.json(&json!({ "display_name": format!("Acme {status}") }));
        assert_eq!(change.send().await.unwrap().status(), status);
    }
}

async fn every_key_is_read_and_erased(site: &Site, proxy: &ReverseProxy, device: &mut Device) {
    KEYS.iter().for_each(|key| device.send(&json!({ "key": key, "json": { "own": key } })));
    site.until("document count field --collection t", |found| found["documents"] == KEYS.len())
        .await;
    let document = |verb: &str, key: &str, options: &[&str]| -> Value {
        let mut line = command();
        line.args(["document", verb, "field", key, "--org", "acme", "-o", "json"]).args(options);
        line.args(["--url", &proxy.url, "--ca", text(&proxy.ca())])
            .env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
        finish(line).json()
    };
    // Each key is read after the earlier ones are erased, so an erasure of the wrong document shows.
    for key in KEYS {
        let own = json!({ "own": key }).to_string();
        assert!(document("get", key, &[]).to_string().contains(&own), "{key}");
        assert!(document("history", key, &[]).to_string().contains(&own), "{key}");
        document("erase", key, &["--yes"]);
        assert_eq!(document("status", key, &[])["deleted"], true, "{key}");
    }

    let api = site.cluster.api(0);
    let documents = "/orgs/acme/formations/field/documents";
    assert_eq!(api.get(&format!("{documents}/t:b?document_id=t:a")).await.unwrap().status, 400);
    let erase = async |key: &str| {
        let path = format!("{documents}/-/erase?unknown=true&document_id={key}");
        api.send(Method::POST, &path, None, &[("idempotency-key", "once")]).await.unwrap()
    };
    assert_eq!(erase("t:x").await.status, 202);
    assert_eq!(erase("t:y").await.json()["code"], "idempotency_key_reused");
}

#[test]
fn the_cli_names_the_proxy_or_the_redirect_that_answered() {
    run(async || {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let routes = Router::new()
            .route(
                "/moved/orgs",
                axum::routing::get(async || Redirect::permanent("https://gw-1.example.com/orgs")),
            )
            .fallback(async || (StatusCode::FORBIDDEN, Html("<html>")));
        let _server = tokio_util::task::AbortOnDropHandle::new(tokio::spawn(
            axum::serve(listener, routes).into_future(),
        ));
        for (url, proxy, expected) in [
            (
                format!("http://{address}/moved"),
                String::new(),
                "to https://gw-1.example.com/orgs".to_owned(),
            ),
            (format!("http://{address}"), String::new(), "a proxy or another server".to_owned()),
            (
                "https://localhost:1".to_owned(),
                format!("http://ann:canary@{address}"),
                format!("the proxy {address}"),
            ),
        ] {
            let mut list = command();
            list.args(["org", "list", "--url", &url]).env("HTTPS_PROXY", &proxy);
            list.env_remove("NO_PROXY").env_remove("no_proxy");
            let output = tokio::task::spawn_blocking(|| finish(list)).await.unwrap();
            assert!(
                output.stderr.contains(&expected) && !output.stderr.contains("canary"),
                "{output:?}"
            );
        }
    });
}

#[test]
fn two_gateways_on_one_host_keep_separate_sessions() {
    run(async || {
        let clusters = <[Cluster; 2]>::from(tokio::join!(Cluster::start(1), Cluster::start(1)));
        let mut browser = Browser::new();
        for cluster in &clusters {
            let response = cluster.api(0).send(Method::POST, "/session", None, &[]).await.unwrap();
            let cookie =
                response.header("set-cookie").expect(&response.body).split(';').next().unwrap();
            let (name, value) = cookie.split_once('=').unwrap();
            browser.cookies.insert(name.to_owned(), value.to_owned());
        }
        for cluster in &clusters {
            let orgs = Step::get(&format!("{}/orgs", cluster.nodes[0].url()));
            assert_eq!(browser.send(&orgs).await.status, 200);
        }
    });
}
