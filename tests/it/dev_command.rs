//! The README's first command, driven interactively: three processes, a device and a sink.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};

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

/// Counts the lines in the sink's files.
fn delivered(sink: &Path) -> usize {
    let mut total = 0;
    let mut open = vec![sink.to_path_buf()];
    while let Some(next) = open.pop() {
        for entry in std::fs::read_dir(next).into_iter().flatten().flatten() {
            if entry.path().is_dir() {
                open.push(entry.path());
            } else {
                let text = std::fs::read_to_string(entry.path()).unwrap_or_default();
                total += text.lines().count();
            }
        }
    }
    total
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
    let event = dev.wait_line("an event", |line| line.starts_with("sink: {"));
    assert!(event.contains(r#""received_from":"unit-1""#), "the author is not a name: {event}");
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
    let pids: Vec<_> = (1..=3).filter_map(|node| pid_of(&data, node)).collect();
    dev.signal(Signal::INT);
    assert!(dev.wait_exit().success());
    assert!(!pids.into_iter().any(alive), "a node outlived dev");

    let mut again = Dev::start(&data, port, &[]);
    again.wait_line("readiness", |line| line.starts_with("ready "));
    wait_delivered(&sink, after + 50);
    let second = dev_command(&data, port + 3).output().expect("a second dev runs");
    assert!(!second.status.success());
    let text = String::from_utf8_lossy(&second.stderr);
    assert!(text.contains("in use"), "{text}");
    again.send_key("q");
    assert!(again.wait_exit().success());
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
    let url = format!("http://127.0.0.1:{port}");
    let mut list = command();
    list.args(["sink", "list", "--org", "demo", "-o", "json", "--url", &url]);
    let sinks = support::cli::finish(list).json();
    let names: Vec<_> =
        sinks.as_array().expect("a list").iter().map(|sink| &sink["name"]).collect();
    assert_eq!(names, ["Files", "Redis"]);
    dev.send_key("q");
    assert!(dev.wait_exit().success());
}
