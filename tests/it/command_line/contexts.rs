//! Named contexts, in a home directory of the test's own.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::sync::mpsc;

use axum::http::HeaderMap;
use serde_json::json;
use tokio::net::TcpListener;

use super::words;
use crate::support;
use crate::support::cli::{self, text};
use crate::support::cluster::{ADMIN_TOKEN, Cluster, command};

#[test]
fn context_supplies_omitted_options_and_keeps_its_token_to_its_own_urls() {
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let url = cluster.nodes[0].url();
        let home = cluster.directory();
        let run_with = |variables: &[(&str, &str)], line: &str| {
            let mut command = command();
            command.args(words(line)).env_remove("XDG_CONFIG_HOME").env("HOME", home);
            command.envs(variables.iter().copied());
            cli::finish(command)
        };
        let run = |line: &str| run_with(&[], line);
        let token = home.join("token");
        fs::write(&token, format!("\u{feff}{ADMIN_TOKEN}\r\n")).unwrap();
        assert!(run("context set prod").failed(2).contains("--url"));
        run(&format!("context set prod --url {url} --token-file {} --org acme", text(&token)))
            .failed(0);
        let file = home.join(".config/peat-gateway/contexts.json");
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);

        for line in ["org create acme", "org create beta", "formation create field"] {
            run(line).failed(0);
        }
        assert_eq!(run("formation list -o json").json()[0]["org_id"], "acme");
        // Commands that can address the platform don't take the default, unless they name a formation.
        assert_eq!(run("audit status -o json").json()["chain"], "cluster");
        assert_eq!(run("audit list --formation field -o json").json()[0]["chain"], "acme");

        // Flags and variables take precedence.
        assert_eq!(run("formation list --org beta -o json").json(), json!([]));
        run_with(&[("PEAT_ADMIN_TOKEN", "wrong-token-0123456789")], "org list").failed(5);
        run_with(&[("PEAT_URL", &format!("{url}/"))], "formation list").failed(0);

        let (other, authorized) = other_server().await;
        let warned = run(&format!("org create gamma --context prod --url {other}"));
        assert!(warned.stderr.contains("ignoring the context"), "{warned:?}");
        run_with(&[("PEAT_URL", &other)], "org create gamma");
        run(&format!("org create gamma --url {other},{url}"));
        assert_eq!(authorized.try_iter().collect::<Vec<_>>(), [false; 3]);
        assert!(run(&format!("context set prod --url {other}")).failed(2).contains("token"));

        run(&format!("context set anonymous --url {url}")).failed(0);
        run_with(&[("PEAT_CONTEXT", "anonymous")], "org list").failed(5);
        run_with(&[("PEAT_CONTEXT", "anonymous")], "org list --context prod").failed(0);
        run("context use anonymous").failed(0);
        run("org list").failed(5);
        let listed = run("context list -o json");
        assert_eq!([&listed.json()[0]["current"], &listed.json()[1]["has_token"]], [true, true]);
        assert!(!listed.stdout.contains(ADMIN_TOKEN));
        assert!(run("org list --context typo").failed(2).contains("context list"));
        run("context use typo").failed(3);

        fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
        assert!(run("org list --context prod").failed(2).contains("chmod 600"));
        fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();
        run("context delete prod").failed(0);
        assert!(!fs::read_to_string(&file).unwrap().contains(ADMIN_TOKEN));
        fs::write(&file, "{\n\n  \"current\": prod\n}").unwrap();
        assert!(run("context list").failed(2).contains("line 3"));
    });
}

/// Starts a server that isn't the gateway. Returns its URL, and whether each request had credentials.
async fn other_server() -> (String, mpsc::Receiver<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("its address"));
    let (sender, receiver) = mpsc::channel();
    let record = move |headers: HeaderMap| {
        sender.send(headers.contains_key("authorization")).expect("the test is running");
        std::future::ready("{}")
    };
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(record)).await });
    (url, receiver)
}
