//! Looks for what an operator has ended.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, ensure};
use peat_gateway_harness::{Process, gateway_command};
use serde_json::Value;

use super::{ORG, PAUSE, TIMEOUT, enrollment};
use crate::harness::api::{Client, Request, Response, TransportError};
use crate::harness::cluster::{ADMIN_TOKEN, KEK};
use crate::harness::isolation;
use crate::harness::retry::until;
use crate::harness::webhook::content_hash;

/// Sends a request to one node.
pub(super) type Send<'s> = dyn Fn(&Request<'_>) -> Result<Response, TransportError> + 's;

pub(super) enum Subject {
    Document(String),
    /// The key of this round's lost device.
    Key(u64),
    /// The hash of a secret.
    Secret(String),
}

impl Subject {
    pub(super) fn secret(credentials: &Value) -> Self {
        Self::Secret(content_hash(&credentials["shared_key"]))
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Document(key) => write!(formatter, "the document {key}"),
            Self::Key(round) => write!(formatter, "the key of lost-{round}"),
            Self::Secret(hash) => write!(formatter, "the secret {hash}"),
        }
    }
}

/// Returns the text that only a document's content has.
pub(super) fn mark(key: &str) -> String {
    format!("<{key}>")
}

/// Returns whether each subject is alive on a node. One whose ending the node doesn't know counts as alive.
pub(super) fn look(send: &Send<'_>, subjects: &[Subject]) -> Result<Vec<bool>> {
    let ask = |method, path: &str, body: Option<&Value>| {
        let path = &format!("/orgs/{ORG}/{path}");
        let response = send(&Request { method, path, headers: &[], body })
            .map_err(|silence| anyhow!("{silence}"))?;
        ensure!(response.status < 500 && response.status != 429, "{path}: {}", response.summary());
        Ok(response)
    };
    let text = |path: &str| {
        ask("GET", path, None).map(|response| String::from_utf8_lossy(&response.body).into_owned())
    };
    let journal = text("journal?limit=1000")?;
    let revoked = text("formations/keys/revocations?limit=1000")?;
    let secret =
        Subject::secret(&ask("GET", "formations/keys/credentials", None)?.json()).to_string();
    let is_alive = |subject: &Subject| match subject {
        Subject::Document(key) => {
            let path = format!("formations/area/documents/{key}");
            let is_erased =
                ask("GET", &format!("{path}/status"), None)?.json()["reason"] == "erased";
            Ok(!is_erased || journal.contains(&mark(key)) || text(&path)?.contains(&mark(key)))
        }
        Subject::Key(round) => {
            let is_renewed =
                ask("POST", "formations/keys/enroll", Some(&enrollment(*round, None)))?.status
                    < 300;
            Ok(is_renewed || !revoked.contains(&format!("\"lost-{round}\"")))
        }
        Subject::Secret(_) => Ok(subject.to_string() == secret),
    };
    subjects.iter().map(is_alive).collect()
}

/// Whether a sink has received a document's content since its first erasure; `None` for other subjects.
pub(super) fn is_delivered(subject: &Subject, events: &[Value]) -> Option<bool> {
    let Subject::Document(key) = subject else { return None };
    let own = Vec::from_iter(events.iter().filter(|event| event["document_id"] == *key));
    let erased = own.iter().position(|event| event["reason"] == "erased").unwrap_or(0);
    Some(own[erased..].iter().any(|event| event.to_string().contains(&mark(key))))
}

/// Returns the bucket, whose newest backup a restore finds itself, or the newest file in the directory.
pub(super) fn newest_backup(variables: &[(&str, String)]) -> Result<PathBuf> {
    let (_, destination) =
        variables.iter().find(|(name, _)| *name == "PEAT_BACKUP_DIR").context("no backups")?;
    if destination.starts_with("s3:") {
        return Ok(destination.into());
    }
    let files = std::fs::read_dir(destination)?.flatten().map(|entry| entry.path());
    files
        .filter(|path| path.extension().is_some_and(|one| one == "snapshot"))
        .max()
        .context("no backup was saved")
}

/// Restores a backup, and looks at the first responses of its node.
pub(super) fn look_in_backup(
    backup: &Path,
    variables: &[(&str, String)],
    binary: &Path,
    logs: &Path,
    subjects: &[Subject],
) -> Result<Vec<bool>> {
    let data = Path::new(isolation::MOUNT_ROOT).join("restored");
    let address = SocketAddr::from(([127, 0, 0, 1], 8080));
    std::fs::remove_dir_all(&data).ok();
    let command = |arguments: &[&str]| {
        let mut command = gateway_command(&[] as &[String], binary);
        command.args(arguments).arg("--data-dir").arg(&data).envs(variables.iter().cloned());
        command.env("PEAT_KEK", KEK).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
        command
    };
    let restored = command(&["snapshot", "restore"]).arg(backup).output()?;
    ensure!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    let mut node = Process::new(logs.join("restored.log"));
    node.start(&mut command(&["serve", "--bind", &address.to_string()]))?;
    let alive = until(TIMEOUT, PAUSE, || {
        look(&|request| Client::new(address, ADMIN_TOKEN, TIMEOUT).send(request), subjects)
    });
    node.kill();
    alive
}
