//! Reads a Mosquitto broker with its own clients.
//!
//! A broker keeps no log. The recorder is a subscriber that is mostly offline, so its messages wait in the broker, and a crash
//! loses them as it would those of any such subscriber.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::sink_servers::Server;
use super::{NOT_INSTALLED, wait_for};

/// The arguments of a persistent session that ignores retained messages.
const RECORDER: [&str; 6] = ["-c", "-i", "recorder", "-R", "-F", "%t %p"];
/// The topic of the message that follows all others.
const END: &str = "end";

/// Subscribes the recorder to all topics, so that the subscription survives a crash.
pub(super) async fn start_recording(server: &Server) {
    let status = subscriber(server, &RECORDER).arg("-E").status().expect(NOT_INSTALLED);
    assert!(status.success(), "mosquitto_sub: {status}");
    save(server).await;
}

/// Makes the broker write its data to disk.
pub async fn save(server: &Server) {
    let file = server.directory().join("mosquitto.db");
    fs::remove_file(&file).ok();
    server.signal(Signal::USR1);
    wait_for("Mosquitto to save", Duration::from_secs(60), || {
        std::future::ready(fs::metadata(&file))
    })
    .await;
}

/// Returns the topic and the payload of every message that the recorder has received. A later call may repeat some,
/// because the client can exit before the broker has its acknowledgments.
pub fn recorded(server: &Server) -> Vec<(String, String)> {
    let path = server.directory().join("recorded");
    let mut file = fs::File::options().create(true).append(true).open(&path).expect("a file");
    file.write_all(read_to_end(server, &RECORDER).as_bytes()).expect("a file");
    messages(&fs::read_to_string(path).expect("a file"))
}

/// Returns the retained messages whose topics have this prefix.
pub fn retained(server: &Server, prefix: &str) -> BTreeMap<String, String> {
    // The session exists before the last message is published, and gets the retained ones when it subscribes.
    let id = format!("reader{}", fastrand::u32(..));
    let session = ["-c", "-i", &id, "-F", "%r%t %p"];
    let output = subscriber(server, &session).arg("-E").output().expect(NOT_INSTALLED);
    let text =
        String::from_utf8_lossy(&output.stdout).into_owned() + &read_to_end(server, &session);
    let retained = messages(&text).into_iter().filter_map(|(topic, payload)| {
        let topic = topic.strip_prefix('1').filter(|topic| topic.starts_with(prefix))?;
        Some((topic.to_owned(), payload))
    });
    retained.collect()
}

fn subscriber(server: &Server, session: &[&str]) -> Command {
    let mut command = Command::new("mosquitto_sub");
    command.args(["-h", "127.0.0.1", "-p", &server.port.to_string(), "-q", "1", "-t", "#"]);
    command.args(["-W", "120"]).args(session);
    command
}

/// Returns a persistent session's messages up to now.
fn read_to_end(server: &Server, session: &[&str]) -> String {
    let end = fastrand::u64(..).to_string();
    server.query(&["-t", END, "-m", &end]);
    let mut child =
        subscriber(server, session).stdout(Stdio::piped()).spawn().expect(NOT_INSTALLED);
    let mut text = String::new();
    for line in BufReader::new(child.stdout.take().expect("a pipe")).lines() {
        let line = line.expect("text");
        if line.ends_with(&format!("{END} {end}")) {
            // The client may already have acknowledged later messages, so those are read too.
            kill_process(Pid::from_child(&child), Signal::TERM).ok();
        }
        text += &(line + "\n");
    }
    child.wait().expect("the client's status");
    assert!(text.contains(&end), "mosquitto_sub ended early");
    text
}

fn messages(text: &str) -> Vec<(String, String)> {
    let messages = text.lines().filter_map(|line| line.split_once(' '));
    messages.map(|(topic, payload)| (topic.to_owned(), payload.to_owned())).collect()
}
