//! Real Kafka, NATS, Redis, Postgres and Mosquitto servers, started by `.ci/server` and read with clients that are
//! separate from the gateway's.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

use async_nats::jetstream::consumer::{AckPolicy, pull};
use futures_util::StreamExt;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::deliveries::lines;
use super::{NOT_INSTALLED, mosquitto, not_run, ports, root, wait_for};

/// Timeout for a server to start listening.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// The exit code of `.ci/server` if the server isn't installed.
const MISSING: i32 = 3;

/// Returns the gateway command as `.ci/dev` and `.ci/bench` run it: with servers, whose addresses are appended
/// to its arguments.
pub fn with_servers() -> Command {
    let mut command = Command::new(root().join(".ci/lib/with-servers"));
    command.arg(env!("CARGO_BIN_EXE_peat-gateway")).env_remove("PEAT_TEST_SEED");
    command
}

/// A kind of server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Kafka,
    Nats,
    Redis,
    Postgres,
    Mqtt,
}

impl Kind {
    pub const ALL: [Kind; 5] = [Kind::Kafka, Kind::Nats, Kind::Redis, Kind::Postgres, Kind::Mqtt];

    /// The kind's name in scripts and options.
    pub fn word(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Returns the address of this kind of server on a loopback port.
    pub fn address(self, port: u16) -> String {
        match self {
            Kind::Kafka => format!("127.0.0.1:{port}"),
            Kind::Nats | Kind::Redis | Kind::Mqtt => format!("{}://127.0.0.1:{port}", self.word()),
            Kind::Postgres => format!("postgres://postgres@127.0.0.1:{port}/postgres"),
        }
    }

    /// The `sink_type` whose events [`Server::events`] reads.
    pub fn sink_type(self, port: u16) -> Value {
        self.sink_type_in(port, "peat")
    }

    /// Like [`Kind::sink_type`], with another name for the topic, subject prefix, stream or schema.
    pub fn sink_type_in(self, port: u16, name: &str) -> Value {
        let address = self.address(port);
        match self {
            Kind::Kafka => {
                json!({ "Kafka": { "topic": format!("{name}.{{app_id}}"), "brokers": address } })
            }
            Kind::Nats => json!({ "Nats": { "subject_prefix": name, "url": address } }),
            Kind::Redis => json!({ "Redis": { "stream": name, "url": address } }),
            Kind::Postgres => json!({ "Postgres": { "schema": name, "url": address } }),
            Kind::Mqtt => {
                let topic = format!("{name}/{{app_id}}/{{document_id}}");
                json!({ "Mqtt": { "topic": topic, "url": address } })
            }
        }
    }
}

/// A server whose data survives a restart.
pub struct Server {
    pub kind: Kind,
    pub port: u16,
    pub second_port: u16,
    directory: tempfile::TempDir,
    child: Option<Child>,
}

impl Server {
    /// Prepares a server without starting it.
    pub fn prepare(kind: Kind) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        Self { kind, port: ports::free(), second_port: ports::free(), directory, child: None }
    }

    /// Returns the server's directory.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Writes a file for the next start, such as `settings`.
    pub fn write(&self, name: &str, text: &str) {
        let path = self.directory().join(name);
        fs::write(&path, text).expect("a file of the server");
        fs::set_permissions(path, fs::Permissions::from_mode(0o600)).expect("its mode");
    }

    /// Starts the server with additional settings. If it isn't installed, reports that and returns `None`.
    pub async fn started(mut self, settings: &str) -> Option<Self> {
        self.write("settings", settings);
        self.spawn();
        if !self.listens().await {
            return None;
        }
        if self.kind == Kind::Mqtt && !settings.contains("allow_anonymous false") {
            mosquitto::start_recording(&self).await;
        }
        Some(self)
    }

    /// Restarts the server, killing it first if it is still running.
    pub async fn restart(&mut self) {
        self.kill();
        self.spawn();
        assert!(self.listens().await);
    }

    fn spawn(&mut self) {
        let log = fs::File::create(self.directory().join("log")).expect("a log file");
        let mut command = Command::new(root().join(".ci/server"));
        command
            .arg(self.kind.word())
            .arg(self.directory())
            .args([self.port, self.second_port].map(|port| port.to_string()));
        command.stdout(log.try_clone().expect("the log twice")).stderr(log);
        self.child = Some(command.spawn().expect(".ci/server starts"));
    }

    async fn listens(&mut self) -> bool {
        wait_for("a server to listen", START_TIMEOUT, || {
            let ended =
                self.child.as_mut().and_then(|child| child.try_wait().expect("the child's status"));
            let log = fs::read_to_string(self.directory().join("log")).unwrap_or_default();
            // Postgres listens before accepting logins.
            let is_ready = self.kind != Kind::Postgres || log.contains("ready to accept");
            std::future::ready(match ended {
                Some(status) => {
                    self.child = None;
                    assert_eq!(status.code(), Some(MISSING), "{:?} exited: {log}", self.kind);
                    not_run(&format!("delivery to {:?}", self.kind), log.trim());
                    Ok(false)
                }
                None if is_ready
                    && std::net::TcpStream::connect(("127.0.0.1", self.port)).is_ok() =>
                {
                    Ok(true)
                }
                None => Err(log),
            })
        })
        .await
    }

    /// Kills the server, simulating a crash.
    pub fn kill(&mut self) {
        // SIGKILL would leave Postgres's other processes running.
        self.end(if self.kind == Kind::Postgres { Signal::QUIT } else { Signal::KILL });
    }

    /// Like [`Server::kill`], but Mosquitto gets to save its data, which it would otherwise lose.
    pub fn stop_without_loss(&mut self) {
        if self.kind == Kind::Mqtt { self.end(Signal::TERM) } else { self.kill() }
    }

    fn end(&mut self, signal: Signal) {
        self.signal(signal);
        if let Some(mut child) = self.child.take() {
            child.wait().ok();
        }
    }

    /// Sends a signal, if the server is running.
    pub fn signal(&self, signal: Signal) {
        if let Some(child) = &self.child {
            kill_process(Pid::from_child(child), signal).ok();
        }
    }

    /// Runs the server's command-line client (`kcat`, `redis-cli`, `psql`, `mosquitto_pub`), and returns its output.
    pub fn query(&self, arguments: &[&str]) -> String {
        let address = self.kind.address(self.port);
        let port = self.port.to_string();
        let (program, options): (_, &[&str]) = match self.kind {
            Kind::Kafka => ("kcat", &["-b", &address, "-m", "30", "-C", "-e", "-q"]),
            Kind::Redis => ("redis-cli", &["-u", &address, "-c", "--raw"]),
            Kind::Postgres => ("psql", &[&address, "-XAtc"]),
            Kind::Mqtt => ("mosquitto_pub", &["-h", "127.0.0.1", "-p", &port, "-q", "1"]),
            Kind::Nats => unreachable!("NATS has no client in Debian"),
        };
        let output =
            Command::new(program).args(options).args(arguments).output().expect(NOT_INSTALLED);
        assert!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    }

    /// Returns all events that the server has stored, in the server's order.
    pub async fn events(&self) -> Vec<Vec<u8>> {
        self.events_in("peat").await
    }

    /// Like [`Server::events`], for a sink from [`Kind::sink_type_in`].
    pub async fn events_in(&self, name: &str) -> Vec<Vec<u8>> {
        let text = match self.kind {
            Kind::Nats => return self.messages(name).await,
            Kind::Mqtt => {
                let messages = mosquitto::recorded(self).into_iter();
                let messages = messages.filter(|(topic, _)| topic.starts_with(&format!("{name}/")));
                messages.map(|(_, payload)| payload + "\n").collect()
            }
            Kind::Kafka => self.query(&["-t", &format!("{name}.field")]),
            Kind::Redis => self.query(&["XRANGE", name, "-", "+"]),
            // Order by the transaction that wrote each row.
            Kind::Postgres => self.query(&[&format!(
                "SELECT to_json(e) FROM {name}.events e ORDER BY xmin::text::bigint, sequence"
            )]),
        };
        lines(text.as_bytes()).into_iter().filter(|line| line.starts_with(b"{")).collect()
    }

    async fn messages(&self, name: &str) -> Vec<Vec<u8>> {
        let client =
            async_nats::connect(self.kind.address(self.port)).await.expect("nats-server responds");
        let stream = async_nats::jetstream::new(client)
            .get_stream(format!("peat-gw-cdc-acme-{name}"))
            .await
            .expect("the stream");
        let consumer = stream
            .create_consumer(pull::Config { ack_policy: AckPolicy::None, ..Default::default() });
        let messages = consumer.await.expect("a consumer").messages().await.expect("messages");
        let count = stream.cached_info().state.messages as usize;
        messages
            .take(count)
            .map(|message| message.expect("a message").payload.to_vec())
            .collect()
            .await
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "--- {:?} ---\n{}",
                self.kind,
                super::log_tail(&self.directory().join("log"))
            );
        }
        self.kill();
    }
}
