//! The README's first command, driven interactively: three processes, a fleet and a sink.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};
use serde_json::Value;

use crate::support;
use crate::support::cluster::command;
use crate::support::ports::PortRange;
use crate::support::sink_servers::{Kind, Server};

/// A running `dev --plain` and its output lines.
struct Dev {
    child: Child,
    stdin: ChildStdin,
    lines: Receiver<String>,
    seen: Vec<String>,
    data: PathBuf,
}

impl Dev {
    fn start(data: &Path, port: u16, more: &[&str]) -> Self {
        let mut child = dev_command(data, port)
            .args(more)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .spawn()
            .expect("dev starts");
        let stdin = child.stdin.take().expect("its stdin");
        let stdout = child.stdout.take().expect("its stdout");
        let (send, lines) = channel();
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                if send.send(line).is_err() {
                    break;
                }
            }
        });
        Self { child, stdin, lines, seen: Vec::new(), data: data.to_owned() }
    }

    /// Reads lines until one satisfies `wanted`.
    fn wait_line(&mut self, what: &str, wanted: impl Fn(&str) -> bool) -> String {
        let limit = Instant::now() + Duration::from_secs(120);
        loop {
            let left = limit.saturating_duration_since(Instant::now());
            let Ok(line) = self.lines.recv_timeout(left) else {
                panic!("no line for {what}; so far:\n{}", self.seen.join("\n"));
            };
            self.seen.push(line.clone());
            if wanted(&line) {
                return line;
            }
        }
    }

    /// Returns the latest line about a device once it contains `text`.
    fn wait_device(&mut self, name: &str, text: &str) -> String {
        let prefix = format!("device {name} ");
        let latest = self.seen.iter().rfind(|line| line.starts_with(&prefix));
        match latest.filter(|line| line.contains(text)) {
            Some(line) => line.clone(),
            None => self.wait_line(&format!("{name} with {text}"), |line| {
                line.starts_with(&prefix) && line.contains(text)
            }),
        }
    }

    /// Waits until more of a device's writes are in the sink, and checks that they have no gap.
    fn wait_backlog(&mut self, name: &str) {
        let sink = self.data.join("sink");
        let key = format!("units:{name}");
        let sequences = || -> BTreeSet<u64> {
            let events = events(&sink).into_iter().filter(|line| line.contains(&key));
            let events = events.filter_map(|line| serde_json::from_str::<Value>(&line).ok());
            let patches = events.filter_map(|event| event["patches"].as_array().cloned()).flatten();
            let numbers = patches.filter(|patch| patch["path"][0] == "sequence");
            numbers.filter_map(|patch| patch["value"].as_u64()).collect()
        };
        let before = sequences().len();
        self.wait_line(&format!("the backlog of {name}"), |line| {
            line.starts_with("fleet: ") && sequences().len() > before
        });
        let delivered = sequences();
        assert!(delivered.iter().copied().eq(1..=delivered.len() as u64), "{name}: {delivered:?}");
    }

    fn send_key(&mut self, key: &str) {
        writeln!(self.stdin, "{key}").expect("dev reads its stdin");
    }

    /// Presses `k`, retrying while `dev` reports that there is no leader.
    fn kill_leader(&mut self) {
        let limit = Instant::now() + Duration::from_secs(60);
        loop {
            self.send_key("k");
            let response = self.wait_line("the response to k", |line| {
                line.starts_with("killed ") || line.starts_with("there is currently no leader")
            });
            if response.starts_with("killed ") {
                return;
            }
            assert!(Instant::now() < limit, "dev finds no leader:\n{}", self.seen.join("\n"));
            std::thread::sleep(support::POLL_INTERVAL);
        }
    }

    fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.child.id() as i32).expect("a process id");
        rustix::process::kill_process(pid, signal).expect("dev can be signaled");
    }

    fn wait_exit(&mut self) -> std::process::ExitStatus {
        let limit = Instant::now() + Duration::from_secs(40);
        loop {
            if let Some(status) = self.child.try_wait().expect("dev's exit status") {
                return status;
            }
            assert!(Instant::now() < limit, "dev didn't exit:\n{}", self.seen.join("\n"));
            std::thread::sleep(support::POLL_INTERVAL);
        }
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for node in 1..=3 {
                let log = self.data.join(format!("node-{node}/log"));
                eprintln!("--- {} ---\n{}", log.display(), support::log_tail(&log));
            }
        }
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

fn dev_command(data: &Path, port: u16) -> Command {
    let mut command = command();
    command.args(["dev", "--plain", "--rate", "50", "--port"]).arg(port.to_string());
    command.arg("--data").arg(data);
    command
}

/// Returns the lines in the sink's files.
fn events(sink: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    let mut open = vec![sink.to_path_buf()];
    while let Some(next) = open.pop() {
        for entry in std::fs::read_dir(next).into_iter().flatten().flatten() {
            if entry.path().is_dir() {
                open.push(entry.path());
            } else {
                let text = std::fs::read_to_string(entry.path()).unwrap_or_default();
                lines.extend(text.lines().map(str::to_owned));
            }
        }
    }
    lines
}

fn delivered(sink: &Path) -> usize {
    events(sink).len()
}

/// Runs a client command in the demo's organization, and returns the list that it prints without a warning.
fn listed(port: u16, arguments: &[&str]) -> Vec<Value> {
    let mut list = command();
    list.args(arguments).args(["--org", "demo", "-o", "json", "--url"]);
    list.arg(format!("http://127.0.0.1:{port}"));
    let output = support::cli::finish(list);
    assert_eq!(output.stderr, "", "{arguments:?}");
    output.json().as_array().expect("a list").clone()
}

/// Parses a line with the fleet's totals: written, delivered, waiting and lost.
fn totals(line: &str) -> Option<[u64; 4]> {
    let words = line.strip_prefix("fleet: ")?.split([' ', ',']);
    words.filter_map(|word| word.parse().ok()).collect::<Vec<_>>().try_into().ok()
}

/// Checks the manual's queries, and the devices on each kind of link.
fn check_fleet(dev: &mut Dev, port: u16) {
    let query = |more: &[&str]| listed(port, &[&["document", "query", "field"], more].concat());
    // On a busy machine, truck-3 is out of range before its first position arrives.
    dev.wait_line("a position of each device", |line| {
        totals(line).is_some() && query(&["--bbox", "10.0,42.6,10.5,42.9"]).len() == 12
    });
    assert!(!query(&["--collection", "units", "--filter", "battery lt 20"]).is_empty());
    query(&["--at", "30s"]);
    assert_eq!(listed(port, &["device", "list", "field"]).len(), 13);
    let spare =
        ["device", "list", "field", "--selector", r#"team = "north" and @state = "not_enrolled""#];
    assert_eq!(listed(port, &spare).len(), 1);
    dev.wait_device("truck-2", "link=64kbit/s state=connected");
    dev.wait_device("team-1", "link=via-relay-1 state=relayed");
    let events = events(&dev.data.join("sink"));
    for (device, sender) in [("unit-1", "unit-1"), ("team-1", "relay-1"), ("team-2", "relay-1")] {
        let event = events.iter().find(|line| line.contains(&format!("units:{device}")));
        let event = event.expect("an event of each device");
        assert!(event.contains(&format!(r#""received_from":"{sender}""#)), "{event}");
    }
    let silent = dev.wait_device("truck-3", "link=out-of-range state=silent");
    assert!(!silent.ends_with("waiting=0"), "{silent}");
}

/// Waits until all writes so far are delivered, and checks that none was ever reported as lost.
fn check_nothing_is_lost(dev: &mut Dev) {
    let line = dev.wait_line("totals", |line| line.starts_with("fleet: "));
    let [written, ..] = totals(&line).expect("four totals");
    // One second of writes may be in flight.
    dev.wait_line("the backlogs", |line| {
        totals(line).is_some_and(|[_, delivered, waiting, _]| delivered > written && waiting < 50)
    });
    let lost = dev.seen.iter().find(|line| totals(line).is_some_and(|[.., lost]| lost > 0));
    assert_eq!(lost, None);
}

fn wait_delivered(sink: &Path, goal: usize) -> usize {
    let limit = Instant::now() + Duration::from_secs(60);
    loop {
        let now = delivered(sink);
        if now >= goal {
            return now;
        }
        assert!(Instant::now() < limit, "{now} of {goal} events in {}", sink.display());
        std::thread::sleep(support::POLL_INTERVAL);
    }
}

/// Returns the node's PID, or `None` if it has no pid file.
fn pid_of(data: &Path, node: usize) -> Option<i32> {
    std::fs::read_to_string(data.join(format!("node-{node}/pid"))).ok()?.trim().parse().ok()
}

fn is_running(data: &Path, node: usize) -> bool {
    pid_of(data, node).is_some_and(alive)
}

fn alive(pid: i32) -> bool {
    Path::new(&format!("/proc/{pid}/stat")).exists()
}

#[test]
fn dev_runs_three_processes_survives_the_leader_and_continues_on_the_same_directory() {
    let _exclusive = support::exclusive();
    let root = tempfile::tempdir().expect("a temporary directory");
    let data = root.path().join("dev");
    let ports = PortRange::claim();
    let port = ports.first;
    let mut dev = Dev::start(&data, port, &[]);
    dev.wait_line("the link", |line| line.contains(&format!("open http://127.0.0.1:{port}/_/")));
    assert!(dev.seen.iter().any(|line| line.starts_with("journal = events")), "{:?}", dev.seen);
    let ready = dev.wait_line("readiness", |line| line.starts_with("ready "));
    assert!(ready.starts_with(&format!("ready http://127.0.0.1:{port}")), "{ready}");
    let pids: Vec<_> = (1..=3).filter_map(|node| pid_of(&data, node)).collect();
    assert_eq!(pids.iter().filter(|pid| alive(**pid)).count(), 3);
    (1..=3).for_each(|node| assert!(data.join(format!("node-{node}/log")).is_file()));
    let sink = data.join("sink");
    dev.wait_line("an event", |line| line.starts_with("sink: {"));
    check_fleet(&mut dev, port);
    dev.send_key("c relay-1");
    dev.wait_device("relay-1", "link=cut");
    let before = wait_delivered(&sink, 50);

    dev.kill_leader();
    let limit = Instant::now() + Duration::from_secs(20);
    while pids.iter().all(|pid| alive(*pid)) {
        assert!(Instant::now() < limit, "k killed no node");
        std::thread::sleep(support::POLL_INTERVAL);
    }
    let after = wait_delivered(&sink, delivered(&sink).max(before) + 50);
    dev.send_key("r");
    let limit = Instant::now() + Duration::from_secs(30);
    while !(1..=3).all(|node| is_running(&data, node)) {
        assert!(Instant::now() < limit, "r restarted no node");
        std::thread::sleep(support::POLL_INTERVAL);
    }
    dev.send_key("c relay-1");
    dev.wait_backlog("team-1");
    dev.wait_device("truck-3", "link=direct state=connected");
    dev.wait_backlog("truck-3");
    check_nothing_is_lost(&mut dev);
    // The next run has to deliver what this device writes from here on.
    dev.send_key("c");
    dev.wait_device("truck-1", "link=cut");
    dev.wait_line("totals", |line| totals(line).is_some());
    let pids: Vec<_> = (1..=3).filter_map(|node| pid_of(&data, node)).collect();
    dev.signal(Signal::INT);
    assert!(dev.wait_exit().success());
    assert!(!pids.into_iter().any(alive), "a node outlived dev");

    let mut again = Dev::start(&data, port, &[]);
    again.wait_line("readiness", |line| line.starts_with("ready "));
    wait_delivered(&sink, after + 50);
    again.wait_backlog("truck-1");
    again.wait_line("totals", |line| totals(line).is_some_and(|[.., lost]| lost == 0));
    let second = dev_command(&data, port + 3).output().expect("a second dev runs");
    assert!(!second.status.success());
    let text = String::from_utf8_lossy(&second.stderr);
    assert!(text.contains("in use"), "{text}");
    again.send_key("q");
    assert!(again.wait_exit().success());
}

/// Returns the admin UI's page, or nothing if the port doesn't respond.
fn page(port: u16) -> Vec<u8> {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--compressed", "--noproxy", "*"]);
    curl.arg(format!("http://127.0.0.1:{port}/_/")).output().expect("curl runs").stdout
}

#[test]
fn the_demos_address_works_whichever_node_is_killed() {
    let _exclusive = support::exclusive();
    let data = tempfile::tempdir().expect("a directory");
    let ports = PortRange::claim();
    let port = ports.first;
    let mut dev = Dev::start(data.path(), port, &["--no-mesh"]);
    dev.wait_line("readiness", |line| line.starts_with("ready "));
    let expected_page = page(port);
    assert!(!expected_page.is_empty());
    for node in ["node-1", "node-2"] {
        dev.wait_line(&format!("{node} to lead"), |line| {
            let all_respond = line.matches(" follower ").count() == 2;
            let leads = line.contains(&format!("{node} leader "));
            if all_respond && !leads {
                let mut transfer = command();
                transfer.args(["cluster", "transfer", "--to", node, "--url"]);
                transfer.arg(format!("http://127.0.0.1:{port}")).output().expect("the CLI runs");
            }
            all_respond && leads
        });
        dev.kill_leader();
        dev.wait_line("a new leader", |line| line.contains(" dead") && line.contains(" leader "));
        assert!(page(port) == expected_page, "the page is gone after {node} was killed");
        assert_eq!(listed(port, &["sink", "list"]).len(), 1);
        dev.send_key("r");
    }
}

#[test]
fn dev_reports_clearly_that_a_port_is_in_use() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let ports = PortRange::claim();
    let port = ports.first;
    let _taken = TcpListener::bind(("127.0.0.1", port + 1)).expect("a claimed port is free");
    let output = dev_command(&root.path().join("dev"), port).output().expect("dev runs");
    assert!(!output.status.success());
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains(&(port + 1).to_string()), "{text}");
}

#[test]
fn dev_delivers_to_a_given_server_and_shows_its_progress() {
    let _exclusive = support::exclusive();
    let Some(redis) = support::runtime().block_on(Server::prepare(Kind::Redis).started("")) else {
        return;
    };
    let data = tempfile::tempdir().expect("a directory");
    let ports = PortRange::claim();
    let port = ports.first;
    let mut dev = Dev::start(data.path(), port, &["--redis", &Kind::Redis.address(redis.port)]);
    dev.wait_line("the Redis sink", |line| {
        line.starts_with("Redis    running") && !line.contains("acknowledged=0 ")
    });
    assert_ne!(redis.query(&["XLEN", "peat_dev"]).trim(), "0");
    let sinks = listed(port, &["sink", "list"]);
    let names: Vec<_> = sinks.iter().map(|sink| &sink["name"]).collect();
    assert_eq!(names, ["Files", "Redis"]);
    dev.send_key("q");
    assert!(dev.wait_exit().success());
}
