//! Postgres sinks connect where `psql` does, and follow the primary.

use std::net::TcpListener;
use std::process::Command;

use serde_json::json;

use super::{Fixture, run_scenario};
use crate::support::NOT_INSTALLED;
use crate::support::certificates::TestCa;
use crate::support::cli::{self, CommandOutput};
use crate::support::deliveries::text;
use crate::support::ports;
use crate::support::sink_servers::{Kind, Server};

/// It has every special character that `psql` accepts unencoded in a URL.
const PASSWORD: &str = "c4nary#,?:+=";
/// The users' names say which connections the server accepts from them.
const HBA: &str = "host all postgres all trust
    hostssl all tls all scram-sha-256
    hostnossl all plain all scram-sha-256";

/// Runs `sink create --test`, and deletes the sink if it was created.
fn offer(fixture: &Fixture, string: &str, ca: Option<&str>) -> CommandOutput {
    let url = fixture.cluster.nodes[0].url();
    let mut line = vec!["sink", "create", "--test", "--postgres", string];
    line.extend(["--org", "acme", "-o", "json", "--url", &url]);
    line.extend(ca.into_iter().flat_map(|ca| ["--server-ca", ca]));
    let output = cli::run(&line);
    assert!(!format!("{}{}", output.stdout, output.stderr).contains("c4nary"), "{string}");
    if output.code == 0 {
        assert_eq!(fixture.sink(&format!("delete {}", text(&output.json(), "sink_id"))).code, 0);
    }
    output
}

/// Asserts that both `psql` and a sink connect or, if `error` is set, that both fail.
fn assert_like_psql(fixture: &Fixture, string: &str, ca: Option<&str>, error: Option<&str>) {
    let mut psql = Command::new("psql");
    psql.args(["-XAtwc", "SELECT 1", string]).env("PGSSLROOTCERT", ca.unwrap_or("/nonexistent"));
    let psql = psql.output().expect(NOT_INSTALLED);
    assert_eq!(psql.status.success(), error.is_none(), "{string}: {psql:?}");
    let sink = offer(fixture, string, ca);
    assert_eq!(sink.code == 0, error.is_none(), "{string}: {}", sink.stderr);
    assert!(sink.stderr.contains(error.unwrap_or_default()), "{string}: {}", sink.stderr);
}

/// Creates a CA and a server certificate as Postgres's manual does: the host is only in the common name, and
/// OpenSSL before 3.2 writes X.509 version 1.
fn follow_the_manual(server: &Server) {
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    for line in [
        format!("req -x509 {key} -subj /CN=root -keyout root.key -out root.crt"),
        format!("req -new {key} -subj /CN=localhost -keyout own.key -out own.csr"),
        "x509 -req -in own.csr -CA root.crt -CAkey root.key -set_serial 1 -out own.crt".to_owned(),
    ] {
        let mut openssl = Command::new("openssl");
        let output = openssl.args(line.split(' ')).current_dir(server.directory()).output();
        assert!(output.expect(NOT_INSTALLED).status.success(), "{line}");
    }
}

#[test]
fn connection_strings_mean_what_they_mean_to_psql() {
    run_scenario(1, async |fixture| {
        let server = Server::prepare(Kind::Postgres);
        let authority = TestCa::new("database");
        let own = authority.sign_for(&[], 2100);
        server.write("own.key", &own.key);
        server.write("own.crt", &own.cert);
        server.write("hba", HBA);
        let at = server.directory().display();
        let settings = format!(
            "ssl=on\nssl_cert_file='{at}/own.crt'\nssl_key_file='{at}/own.key'\nhba_file='{at}/hba'"
        );
        let Some(mut server) = server.started(&settings).await else { return };
        for user in ["tls", "plain"] {
            server.query(&[&format!("CREATE USER {user} SUPERUSER PASSWORD '{PASSWORD}'")]);
        }
        let others = TestCa::new("another").pem.repeat(600);
        let bundle = fixture.file("bundle", &format!("{others}{}", authority.pem));
        assert!(others.len() > 256 << 10);
        let other = fixture.file("other", &TestCa::new("another").pem);
        let bundle = Some(bundle.as_str());
        let other = Some(other.as_str());
        let port = server.port;
        let closed = ports::free();
        let url = |login: &str, query: &str| {
            let (user, host) = login.split_once('@').unwrap_or((login, "127.0.0.1"));
            format!("postgresql://{user}:{PASSWORD}@{host}:{port}/postgres?{query}")
        };

        for (login, query, ca, error) in [
            ("tls", "", None, None),
            ("plain", "", None, None),
            ("tls", "sslmode=allow", None, None),
            ("tls", "sslmode=disable", None, Some("pg_hba.conf")),
            ("plain", "sslmode=require", None, Some("pg_hba.conf")),
            ("tls", "ssl=true&channel_binding=require&sslsni=0", None, None),
            ("plain", "channel_binding=require", None, Some("channel binding")),
            ("tls", "sslmode=require", other, Some("--server-ca")),
            ("plain", "sslmode=prefer", other, None),
            ("tls", "sslmode=verify-ca", bundle, None),
            ("tls", "sslmode=verify-ca", None, Some("--server-ca")),
            ("tls", "sslmode=verify-full", bundle, Some("verify-ca")),
            ("tls@localhost", "sslmode=verify-full&hostaddr=127.0.0.1", bundle, None),
            ("tls", "password=c4nary-wrong", None, Some("password authentication failed")),
            ("tls", "options=-c%20work_mem%3Dmuch", None, Some("work_mem")),
            ("tls", "connect_timeout=9&keepalives_idle=30&gssencmode=disable", None, None),
            ("tls", "target_session_attrs=prefer-standby&client_encoding=auto", None, None),
            ("tls", "target_session_attrs=standby", None, Some("read-write")),
            ("tls", "pgbouncer=true", None, Some("pgbouncer")),
        ] {
            assert_like_psql(&fixture, &url(login, query), ca, error);
        }
        for string in [
            format!("postgres://tls:{PASSWORD}@[::1]:{closed},127.0.0.1:{port}/postgres"),
            format!("postgres:///postgres?host=localhost&port={port}&user=postgres"),
            format!(
                "host=127.0.0.1,localhost port = {closed},{port} user=tls password='{PASSWORD}' \
                 dbname=postgres application_name='it\\'s a sink'"
            ),
        ] {
            assert_like_psql(&fixture, &string, None, None);
        }
        let unencoded = format!("postgres://tls:1/c4nary@127.0.0.1:{port}/postgres");
        assert!(offer(&fixture, &unencoded, None).stderr.contains("percent-encode"));

        follow_the_manual(&server);
        server.restart().await;
        let root = server.directory().join("root.crt");
        let root = Some(cli::text(&root));
        for (login, query, ca, error) in [
            ("tls", "sslmode=require&channel_binding=require", None, None),
            ("tls", "sslmode=verify-ca&ssl_max_protocol_version=TLSv1.2", root, None),
            ("tls", "sslmode=verify-ca", other, Some("--server-ca")),
            ("tls@localhost", "sslmode=verify-full", root, None),
            ("tls", "sslmode=verify-full", root, Some("verify-ca")),
        ] {
            assert_like_psql(&fixture, &url(login, query), ca, error);
        }
        let audit = fixture.any.read("/orgs/acme/audit?limit=1000").await.to_string();
        let log = std::fs::read_to_string(&fixture.cluster.nodes[0].log).expect("the log");
        assert!(audit.contains("postgresql://tls@") && !(audit + &log).contains("c4nary"));
    });
}

#[test]
fn sink_skips_silent_hosts_and_standbys_and_follows_a_failover() {
    run_scenario(1, async |fixture| {
        let Some(mut primary) = Server::prepare(Kind::Postgres).started("").await else { return };
        let standby = Server::prepare(Kind::Postgres);
        let backup = Command::new("pg_basebackup")
            .args(["--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--dbname"])
            .arg(Kind::Postgres.address(primary.port))
            .arg("--pgdata")
            .arg(standby.directory().join("data"))
            .output();
        assert!(backup.as_ref().is_ok_and(|backup| backup.status.success()), "{backup:?}");
        let standby = standby.started("").await.expect(NOT_INSTALLED);
        // With synchronous replication, the failover loses nothing.
        primary.query(&["ALTER SYSTEM SET synchronous_standby_names = '*'"]);
        primary.query(&["SELECT pg_reload_conf()"]);
        let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let silent_port = silent.local_addr().expect("its address").port();
        let url = format!(
            "postgres://postgres@127.0.0.1:{silent_port},127.0.0.1:{},127.0.0.1:{}/postgres?connect_timeout=2",
            standby.port, primary.port
        );
        let sink = fixture.create(json!({ "sink_type": { "Postgres": { "url": url } } })).await;
        fixture.write(3, 1);
        fixture.wait_cursor(&sink, 3, 0).await;

        drop(silent);
        primary.kill();
        fixture.write(3, 2);
        fixture
            .until(&sink, "status", |status| status.to_string().contains("server is read-only"))
            .await;
        standby.query(&["SELECT pg_promote()"]);
        fixture.wait_cursor(&sink, 6, 0).await;
        assert_eq!(standby.query(&["SELECT count(*) FROM peat.events"]).trim(), "6");
    });
}
