//! No credential or document crosses a network in plaintext unless somebody asked for that.

use std::fs;

use crate::support::cli;
use crate::support::cluster::command;
#[cfg(all(feature = "postgres", feature = "kafka"))]
use crate::support::site::{Site, run};

#[test]
fn the_cli_sends_no_credential_to_a_remote_http_url() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("token"), "peat_token").unwrap();
    // Every request goes to a proxy on loopback that isn't running.
    let proxy = format!("http://127.0.0.1:{}", crate::support::ports::free());
    let attempt = |line: &str, allowed: &str| {
        let mut command = command();
        command
            .current_dir(folder.path())
            .env("HOME", folder.path())
            .env("NO_PROXY", "")
            .env("no_proxy", "");
        command.env("HTTP_PROXY", &proxy).env("http_proxy", &proxy);
        command
            .env("PEAT_ALLOW_PLAIN_HTTP", allowed)
            .args(line.split(' '))
            .args(["--url", "http://gateway.invalid"]);
        cli::finish(command)
    };
    for line in [
        "org list --token-file token",
        "login --provider acme:corp",
        "enrollment request unit --org acme --formation field --key-file key --token-file token",
    ] {
        let error = attempt(line, "false").failed(2);
        assert!(
            error.contains("use https://gateway.invalid")
                && error.contains("PEAT_ALLOW_PLAIN_HTTP"),
            "{error}"
        );
        attempt(line, "true").failed(6);
    }
    attempt("org list", "false").failed(6);
}

#[test]
#[cfg(all(feature = "postgres", feature = "kafka"))]
fn a_new_sink_uses_tls_unless_it_says_otherwise() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        site.operator.run(
            r#"peat-gateway org update acme --max-cdc-sinks 20; echo '{"user":"u","password":"p"}' > login.json"#,
        );
        // The gateway takes 127.1 for another machine's name, and the resolver for 127.0.0.1.
        let port = crate::support::ports::free();
        for (url, added) in [
            (format!("postgres://u@127.1:{port}/a"), "?sslmode=verify-full"),
            (
                format!("postgres://u@localhost,127.1:{port}/b?connect_timeout=1"),
                "&sslmode=verify-full",
            ),
            (format!("host=127.1 port={port} user=u dbname=c"), " sslmode=verify-full"),
            (format!("postgres://u@127.1:{port}/d?sslmode=disable"), ""),
            (format!("postgres://u@127.0.0.1:{port}/e"), ""),
        ] {
            let url = url.replace("localhost", &format!("localhost:{port}"));
            let sink = site.json(&format!("sink create --payload state --postgres '{url}'"));
            assert_eq!(sink["sink_type"]["Postgres"]["url"], format!("{url}{added}"));
        }

        let file = format!(
            "version: 1\norganizations:\n- org_id: other\n  sinks:\n  - {{name: db, payload: state, \
             sink_type: {{Postgres: {{url: 'postgres://u@127.1:{port}/f'}}}}}}"
        );
        fs::write(site.operator.folder.join("other.yaml"), file).unwrap();
        site.operator.run(
            "peat-gateway apply -f other.yaml; peat-gateway diff -f other.yaml
             peat-gateway sink get db --org other -o json | grep verify-full",
        );

        let kafka = format!(
            "sink create --org acme --kafka t --brokers 127.0.0.1:{port} --credentials-file login.json"
        );
        let error = site.cli(&format!("{kafka} --sasl PLAIN")).failed(4);
        assert!(error.contains("add --tls, or --tls=false"), "{error}");
        for (name, options) in
            [("a", "PLAIN --tls"), ("b", "PLAIN --tls=false"), ("c", "SCRAM-SHA-256")]
        {
            site.operator.run(&format!("peat-gateway {kafka} --name {name} --sasl {options}"));
        }
        site.cli("sink update c --org acme --sasl PLAIN --credentials-file login.json").failed(4);
    });
}
