//! The URLs of Redis sinks, Sentinel, and the errors for a server that can't be used.

use serde_json::json;

use super::redis_losses::{repaired, sequences};
use super::{Fixture, TIMEOUT, run_in_bursts};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{ports, wait_for};

async fn start(settings: &str) -> Option<Server> {
    Server::prepare(Kind::Redis).started(settings).await
}

/// Waits until the output of a command contains `part`.
async fn wait_output(server: &Server, command: &[&str], part: &str) {
    wait_for(part, TIMEOUT, || {
        let output = server.query(command);
        std::future::ready(if output.contains(part) { Ok(()) } else { Err(output) })
    })
    .await;
}

/// Asserts that a sink can't be created with these options, and that the error contains each of `parts`.
#[track_caller]
fn assert_rejected(fixture: &Fixture, options: &str, parts: &[&str]) {
    let output = fixture.sink(&format!("create --test --stream peat --redis {options}"));
    let is_explained = parts.iter().all(|part| output.stderr.contains(part));
    assert!(output.code != 0 && is_explained && !output.stderr.contains("s3cret"), "{output:?}");
}

#[test]
fn urls_mean_what_they_mean_to_redis_cli_and_errors_name_their_remedy() {
    run_in_bursts(1, async |fixture| {
        let settings =
            "user app on >s3cret/#?,:@x ~* +@all\nuser reader on >s3cret ~* +@read +eval";
        let Some(redis) = start(settings).await else { return };
        let host = format!("127.0.0.1:{}", redis.port);
        redis.query(&["SET", "peat", "text"]);
        assert_rejected(&fixture, &format!("redis://{host}"), &["WRONGTYPE", "not a stream"]);
        assert_rejected(&fixture, &format!("redis://{host} --cluster"), &["not part of a cluster"]);
        assert_rejected(&fixture, &format!("redis+sentinel://{host}/main"), &["not a sentinel"]);
        assert_rejected(
            &fixture,
            &format!("redis://{host},{host}"),
            &["--cluster", "redis+sentinel://"],
        );
        assert_rejected(&fixture, &format!("redis://s3cret@{host}"), &["remove the password"]);
        redis.query(&["DEL", "peat"]);
        assert_rejected(&fixture, &format!("redis://reader:s3cret@{host}"), &["ACL SETUSER"]);
        redis.query(&["CONFIG", "SET", "requirepass", "s3cret"]);
        assert_rejected(&fixture, &format!("redis://{host}"), &["NOAUTH", "requires a password"]);
        assert_rejected(&fixture, &format!("redis://app:s3cret@{host}"), &["WRONGPASS"]);

        let mut sinks = Vec::new();
        for (given, stored) in [
            (format!("redis://s3cret@{host}"), format!("redis://{host}")),
            (format!("valkey://:s3cret@{host}/1"), format!("valkey://{host}/1")),
            (format!("redis://app:s3cret/#?,:@x@{host}/2"), format!("redis://app@{host}/2")),
        ] {
            let sink = fixture.sink(&format!("create --redis {given} --stream peat")).json();
            let sink = text(&sink, "sink_id");
            // An update sends the stored URL back, without the password.
            let updated = fixture.sink(&format!("update {sink} --maxlen 100")).json();
            assert_eq!(updated["sink_type"]["Redis"]["url"], stored);
            sinks.push(sink);
        }
        fixture.write(1, 1);
        for (database, sink) in sinks.iter().enumerate() {
            fixture.wait_cursor(sink, 1, 0).await;
            let length =
                redis.query(&["-a", "s3cret", "-n", &database.to_string(), "XLEN", "peat"]);
            assert_eq!(length.trim(), "1");
        }
    });
}

#[test]
fn a_sink_follows_the_sentinels_and_repairs_what_the_new_primary_lacks() {
    run_in_bursts(1, async |fixture| {
        let settings = "repl-diskless-sync-delay 0\n\
                        user app on >s3cret ~peat* +eval +exists +xinfo +xrevrange +xadd +xtrim +select";
        let Some(old) = start(settings).await else { return };
        let replica = format!("{settings}\nreplicaof 127.0.0.1 {}", old.port);
        let Some(new) = start(&replica).await else { return };
        wait_output(&new, &["INFO", "replication"], "master_link_status:up").await;
        let monitor = format!("sentinel monitor main 127.0.0.1 {} 1", old.port);
        let Some(sentinel) = start(&monitor).await else { return };
        let Some(locked) = start(&format!("{monitor}\nrequirepass other")).await else { return };

        let url = format!("redis+sentinel://127.0.0.1:{}", sentinel.port);
        assert_rejected(&fixture, &Kind::Redis.address(sentinel.port), &[&format!("{url}/main")]);
        assert_rejected(&fixture, &format!("{url}/other"), &["monitors only", "main"]);
        let primary = format!("the primary is now 127.0.0.1:{}", old.port);
        assert_rejected(&fixture, &Kind::Redis.address(new.port), &["READONLY", &primary]);
        let options = format!("redis+sentinel://app:s3cret@127.0.0.1:{}/main/1", locked.port);
        assert_rejected(&fixture, &options, &["WRONGPASS", "token"]);
        let file = fixture.file("credentials", r#"{"token":"other"}"#);
        let line =
            format!("create --test --stream peat2 --redis {options} --credentials-file {file}");
        fixture.sink(&line).json();
        assert_eq!(old.query(&["-n", "1", "EXISTS", "peat2"]).trim(), "1");
        drop(locked);

        // The first sentinel is down.
        let hosts = format!("127.0.0.1:{},127.0.0.1:{}", ports::free(), sentinel.port);
        let url = format!("redis+sentinel://app:s3cret@{hosts}/main");
        let sink_type = json!({ "Redis": { "stream": "peat", "url": url } });
        let sink = fixture.create(json!({ "sink_type": sink_type })).await;
        fixture.write(3, 1);
        fixture.wait_cursor(&sink, 3, 0).await;
        wait_output(&new, &["XLEN", "peat"], "3").await;

        // The replica stops replicating, so only the old primary gets the next events.
        old.query(&["ACL", "SETUSER", "default", "-psync", "-sync"]);
        old.query(&["CLIENT", "KILL", "TYPE", "replica"]);
        fixture.write(3, 2);
        fixture.wait_cursor(&sink, 6, 0).await;
        wait_output(&sentinel, &["SENTINEL", "FAILOVER", "main"], "OK").await;
        assert_eq!(repaired(&fixture, &sink, 1, 6).await["after"], 3);
        fixture.write(3, 3);
        fixture.wait_cursor(&sink, 9, 0).await;
        assert_eq!(sequences(&new).await, Vec::from_iter(1..=9));
    });
}
