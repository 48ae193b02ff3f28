//! The environment of a node and its CLI: the log reader, system limits, proxies, pipes and changed
//! files. A failure in any of them must not affect the node.

use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::support::api::Api;
use crate::support::cli::{finish, run, text};
use crate::support::cluster::{ADMIN_TOKEN, BINARY, Cluster, command};
use crate::support::{self, ports, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A single-node cluster that the test starts directly.
struct Node {
    process: Child,
    api: Api,
}

impl Node {
    fn start(data: &Path, log: Stdio) -> Self {
        let port = ports::free();
        let mut command = command();
        let address = format!("127.0.0.1:{port}");
        command.args(["serve", "--data-dir", text(data), "--bind", &address]);
        let process = command.env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN).stderr(log).spawn();
        let api = Api::new(vec![format!("http://{address}")]);
        Self { process: process.expect("the gateway starts"), api }
    }

    async fn wait_ready(&self) {
        wait_for("a ready node", TIMEOUT, || async {
            let response = self.api.get("/readyz").await?;
            if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
        })
        .await;
    }

    async fn stop(mut self) -> Option<i32> {
        kill_process(Pid::from_child(&self.process), Signal::TERM).expect("it runs");
        wait_exit(&mut self.process, TIMEOUT).await
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

/// Waits for a process to exit, and returns its exit code.
async fn wait_exit(process: &mut Child, limit: Duration) -> Option<i32> {
    let process = std::cell::RefCell::new(process);
    wait_for("the process to exit", limit, || async {
        let status = process.borrow_mut().try_wait().map_err(|error| error.to_string())?;
        status.ok_or_else(|| "still running".to_owned())
    })
    .await
    .code()
}

#[test]
fn an_unwritable_log_loses_only_log_lines() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let folder = tempfile::tempdir().expect("a folder");
        let full = std::fs::File::options().write(true).open("/dev/full").expect("a full disk");
        let node = Node::start(&folder.path().join("full"), full.into());
        node.wait_ready().await;
        assert_eq!(node.stop().await, Some(0));

        let mut node = Node::start(&folder.path().join("reader"), Stdio::piped());
        let mut log = BufReader::new(node.process.stderr.take().expect("its log"));
        let mut line = String::new();
        while !line.contains("node started") {
            line.clear();
            assert_ne!(log.read_line(&mut line).expect("text"), 0, "the node exited");
        }
        drop(log);
        node.wait_ready().await;
        node.api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        assert_eq!(node.stop().await, Some(0), "it still handles SIGTERM");
    });
}

#[test]
fn a_node_raises_its_open_file_limit_and_restricts_a_group_readable_key() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        let node = &mut cluster.nodes[0];
        for name in ["PEAT_KEK", "PEAT_INITIAL_PEERS", "PEAT_PEER_BIND", "PEAT_PEER_ADDRESS"] {
            node.unset(name);
        }
        let limited = ["sh", "-c", "ulimit -Sn 400 && exec \"$0\" \"$@\""];
        node.wrapper = limited.map(str::to_owned).to_vec();
        cluster.start_all();
        cluster.wait_ready().await;
        let pid = cluster.nodes[0].pid().expect("it runs");
        let limits = std::fs::read_to_string(format!("/proc/{pid}/limits")).expect("its limits");
        let files = limits.lines().find(|line| line.starts_with("Max open files"));
        let files = files.expect("a line").split_whitespace();
        let limits: Vec<u64> = files.filter_map(|number| number.parse().ok()).collect();
        assert_eq!(limits[0], limits[1].min(1 << 20), "soft and hard: {limits:?}");

        cluster.nodes[0].stop();
        let key = cluster.nodes[0].data.join("kek");
        std::fs::set_permissions(&key, PermissionsExt::from_mode(0o660)).expect("as its owner");
        cluster.start_all();
        cluster.wait_ready().await;
        let mode = std::fs::metadata(&key).expect("the key").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    });
}

#[test]
fn the_command_line_bypasses_proxies_for_loopback_and_exits_when_its_reader_does() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start(1).await;
        cluster.any().create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        let url = cluster.nodes[0].url();
        let proxy = TcpListener::bind("127.0.0.1:0").expect("a port");
        proxy.set_nonblocking(true).expect("a socket");
        let run_command = |arguments: &[&str]| {
            let mut command = command();
            command.args(arguments).args(["--url", &url]).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
            for name in ["http_proxy", "HTTP_PROXY", "all_proxy"] {
                let proxy = proxy.local_addr().expect("its address");
                command.env(name, format!("http://{proxy}"));
            }
            command
        };
        assert_eq!(finish(run_command(&["org", "list"])).code, 0);
        let accept_error = proxy.accept().map(drop).unwrap_err();
        assert_eq!(accept_error.kind(), ErrorKind::WouldBlock, "the proxy was contacted");

        // The command never writes anything, so it must detect the closed pipe without a write.
        let mut tail = run_command(&["journal", "tail", "--org", "acme", "--follow"]);
        let mut tail = tail.stdout(Stdio::piped()).spawn().expect("it starts");
        drop(tail.stdout.take());
        assert_eq!(wait_exit(&mut tail, TIMEOUT).await, Some(0));
    });
}

#[test]
fn a_snapshot_is_saved_to_a_pipe_or_an_owner_only_file_and_is_audited() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("a.snapshot");
        let copy = folder.path().join("copy");
        let cluster = Cluster::start(1).await;
        let url = cluster.nodes[0].url();
        assert_eq!(run(&["snapshot", "save", text(&file), "--url", &url]).code, 0);
        let mode = std::fs::metadata(&file).expect("the file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);

        for target in [&["-"][..], &["/dev/stdout"], &["/dev/stdout", "--overwrite"]] {
            let mut command = command();
            command.args(["snapshot", "save"]).args(target).args(["--url", &url]);
            let saved = command.env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN).output().expect("it runs");
            assert!(saved.status.success(), "{target:?}: {saved:?}");
            std::fs::write(&copy, &saved.stdout).expect("a copy");
            let inspected = run(&["snapshot", "inspect", text(&copy), "-o", "json"]).json();
            assert!(inspected["rows"].as_u64() > Some(0), "{target:?}");
        }
        assert!(std::fs::symlink_metadata("/dev/stdout").expect("it is there").is_symlink());

        let taken = run(&["audit", "list", "--url", &url]).stdout;
        let entries: Vec<_> = taken.lines().filter(|line| line.contains("save_snapshot")).collect();
        assert_eq!(entries.len(), 4, "{taken}");
        assert!(entries[0].contains("admin") && entries[0].contains("GET /cluster/snapshot"));
    });
}

#[test]
fn a_configuration_is_valid_only_if_startup_could_read_its_certificates() {
    let folder = tempfile::tempdir().expect("a folder");
    let name = |name: &str| folder.path().join(name);
    let check = |cert: &Path, key: &Path| {
        let mut command = command();
        command.args(["config", "check"]).env("PEAT_TLS_CERT", cert).env("PEAT_TLS_KEY", key);
        finish(command)
    };
    let stderr = check(&name("none"), &name("none")).failed(78);
    assert!(stderr.contains("none"), "{stderr}");

    let authority = support::certificates::TestCa::new("test");
    for pair in ["one", "two"] {
        std::fs::create_dir(name(pair)).expect("a folder");
        authority.sign(2100).write(&name(pair));
    }
    let cert = |pair: &str| name(pair).join(support::certificates::CERT);
    let key = |pair: &str| name(pair).join(support::certificates::KEY);
    assert_eq!(check(&cert("one"), &key("one")).code, 0);
    let stderr = check(&cert("one"), &key("two")).failed(78);
    assert!(stderr.contains("doesn't match any certificate"), "{stderr}");
}

/// Renames an organization over a persistent connection, and returns the status line.
fn rename(connection: &mut BufReader<TcpStream>, name: &str) -> String {
    let body = json!({ "display_name": name }).to_string();
    let request = format!(
        "PATCH /orgs/acme HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer {ADMIN_TOKEN}\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    connection.get_mut().write_all(request.as_bytes()).expect("a request");
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        assert_ne!(connection.read_until(b'\n', &mut head).expect("a response"), 0, "closed");
    }
    let head = String::from_utf8(head).expect("text").to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let length: usize = length.expect("a length").parse().expect("a number");
    connection.read_exact(&mut vec![0; length]).expect("the whole response");
    head.lines().next().unwrap_or_default().to_owned()
}

/// With a low open file limit, idle clients don't use up the file descriptors that storage needs.
#[test]
fn idle_clients_do_not_exhaust_the_file_descriptors_that_storage_needs() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        let limited = ["sh", "-c", "ulimit -n 1024 && exec \"$0\" \"$@\""];
        cluster.nodes[0].wrapper = limited.map(str::to_owned).to_vec();
        cluster.set("PEAT_SNAPSHOT_ENTRIES", "100");
        cluster.start_all();
        cluster.wait_ready().await;
        cluster.any().create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        let address = format!("127.0.0.1:{}", cluster.nodes[0].http_port);
        let mut writer = BufReader::new(TcpStream::connect(&address).expect("a connection"));
        assert!(rename(&mut writer, "Acme").contains("200"));
        let mut idle = Vec::new();
        // More clients than the node serves concurrently, but no more than the listen backlog holds.
        for _ in 0..400 {
            let mut client = TcpStream::connect(&address).expect("the backlog has room");
            client.write_all(b"GET /livez HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n").expect("a request");
            idle.push(client);
        }
        // The first clients are served, and later ones wait.
        idle[0].read_exact(&mut [0; 12]).expect("a response");
        for number in 0..300 {
            let status = rename(&mut writer, &format!("Acme {number}"));
            assert!(status.contains("200"), "write {number}: {status}");
        }
        assert!(!cluster.nodes[0].has_exited(), "{}", cluster.nodes[0].log_tail());
    });
}

#[test]
fn a_data_directory_that_is_not_writable_is_reported_with_a_remedy() {
    let volume = tempfile::tempdir().unwrap();
    std::fs::set_permissions(volume.path(), std::fs::Permissions::from_mode(0o555)).unwrap();
    let user = rustix::process::geteuid();
    for directory in [volume.path().to_owned(), volume.path().join("data")] {
        // Root ignores file modes unless it gives up that capability.
        let mut serve = std::process::Command::new("setpriv");
        serve.env_clear().args(user.is_root().then_some("--bounding-set=-dac_override"));
        serve.args([BINARY, "serve", "--bind", "127.0.0.1:0", "--data-dir", text(&directory)]);
        let stderr = finish(serve).failed(1);
        assert!(stderr.contains("Permission denied"), "{stderr}");
        assert!(stderr.contains(&format!("chown -R {}:", user.as_raw())), "{stderr}");
    }
}
