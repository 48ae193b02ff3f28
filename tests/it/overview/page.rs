//! Serving the admin UI at `/_/`.

use std::fs;
use std::io::Write;

use flate2::write::GzEncoder;
use reqwest::Response;

use crate::support::cluster::Cluster;
use crate::support::{self, cli};

/// Sends a GET to the first node with only these headers, without following redirects.
pub(super) async fn fetch(cluster: &Cluster, path: &str, headers: &[(&str, &str)]) -> Response {
    let client = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
    let request =
        client.build().expect("a client").get(format!("{}{path}", cluster.nodes[0].url()));
    headers
        .iter()
        .fold(request, |request, (name, value)| request.header(*name, *value))
        .send()
        .await
        .expect("a response")
}

#[test]
fn the_page_is_served_without_credentials_at_every_path_with_security_headers() {
    support::runtime().block_on(async {
        let cluster = Cluster::start(1).await;
        // The API rejects requests that a proxy forwards over plain HTTP. The page must load to explain that.
        let page = fetch(&cluster, "/_/orgs/acme?tab=x", &[("x-forwarded-for", "192.0.2.1")]).await;
        let header = |name: &str| page.headers()[name].to_str().unwrap().to_owned();
        for (name, start) in [
            ("content-type", "text/html"),
            ("content-security-policy", "default-src 'none'"),
            ("cache-control", "no-cache"),
            ("x-content-type-options", "nosniff"),
            ("referrer-policy", "no-referrer"),
            ("cross-origin-opener-policy", "same-origin"),
            ("cross-origin-resource-policy", "same-origin"),
            ("x-frame-options", "DENY"),
        ] {
            assert!(header(name).starts_with(start), "{name}");
        }
        assert_eq!(fetch(&cluster, "/_/", &[("if-none-match", &header("etag"))]).await.status(), 304);
        let is_built = support::root().join("ui/dist/site/policy").exists();
        assert!(page.text().await.unwrap().contains(if is_built { "<script" } else { "npm --prefix ui run build" }));
        let library = fetch(&cluster, "/_/map.js", &[]).await;
        assert_eq!(library.headers()["content-type"] == "text/javascript", is_built);
        for path in ["/", "/_"] {
            assert_eq!(fetch(&cluster, path, &[("accept", "text/html,*/*;q=0.8")]).await.headers()["location"], "_/");
        }
        assert_eq!(cluster.any().get("/").await.unwrap().json()["code"], "unknown_path");
        let backups = cli::run(&["cluster", "backups", "--now", "--url", &cluster.nodes[0].url()]);
        assert!(backups.stderr.contains("PEAT_BACKUP_DIR"), "{backups:?}");
    });
}

#[test]
fn a_tile_server_is_validated_and_is_the_only_other_source_of_images() {
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        for url in [
            "https://tiles.example.com/tile.png",
            "https://{s}.example.com/{z}/{x}/{y}.png",
            "https://a;script-src.example.com/{z}/{x}/{y}.png",
            "https://user:hunter2@tiles.example.com/{z}/{x}/{y}.png",
        ] {
            let output = cli::run(&["config", "check", "--ui-tile-url", url]);
            let stderr = &output.stderr;
            assert!(stderr.contains("ui_tile_url") && !stderr.contains("hunter2"), "{output:?}");
        }
        let site = cluster.directory().join("site");
        fs::create_dir(&site).unwrap();
        fs::write(site.join("index.html"), "page").unwrap();
        fs::write(site.join("policy"), "default-src 'none'; img-src data:").unwrap();
        cluster.set("PEAT_UI_DIR", cli::text(&site));
        cluster.set("PEAT_UI_TILE_URL", "https://Tiles.example.com:8443/{z}/{x}/{y}.png");
        cluster.set("PEAT_UI_TILE_CREDIT", "© A");
        cluster.start_all();
        cluster.wait_ready().await;
        let page = fetch(&cluster, "/_/orgs", &[]).await;
        let policy = "default-src 'none'; img-src https://tiles.example.com:8443 data:";
        assert_eq!(page.headers()["content-security-policy"], policy);
        assert_eq!(page.headers()["x-peat-tile-credit"], "%C2%A9%20A");
    });
}

#[test]
fn a_folder_replaces_the_page_without_a_restart_and_shows_nothing_outside() {
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        let site = cluster.directory().join("site");
        cluster.set("PEAT_UI_DIR", cli::text(&site));
        cluster.start_all();
        cluster.wait_ready().await;
        let text = async |path, coding| {
            fetch(&cluster, path, &[("accept-encoding", coding)]).await.text().await.unwrap()
        };
        assert!(text("/_/", "").await.contains("PEAT_UI_DIR"));

        fs::create_dir(&site).unwrap();
        for name in ["index.html", "app.js", "../outside.json", ".hidden.json"] {
            fs::write(site.join(name), name).unwrap();
        }
        std::os::unix::fs::symlink("../outside.json", site.join("link.json")).unwrap();
        assert_eq!(text("/_/app.js", "").await, "app.js");
        for path in ["/_/orgs", "/_/..%2Foutside.json", "/_/link.json", "/_/.hidden.json"] {
            assert_eq!(text(path, "").await, "index.html", "{path}");
        }

        let mut gzip = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(b"built").unwrap();
        fs::write(site.join("index.html.gz"), gzip.finish().unwrap()).unwrap();
        fs::write(site.join("index.html.br"), "brotli").unwrap();
        fs::write(site.join("policy"), "default-src 'none';\r\nimg-src data:\r\n").unwrap();
        assert_eq!(text("/_/", "identity").await, "built");
        assert_eq!(text("/_/", "gzip, br").await, "brotli");
        let page = fetch(&cluster, "/_/", &[("accept-encoding", "br;q=0, gzip")]).await;
        assert_eq!(page.headers()["content-encoding"], "gzip");
        assert_eq!(page.headers()["content-security-policy"], "default-src 'none'; img-src data:");
    });
}
