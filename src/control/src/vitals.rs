//! What each member knows of itself alone, collected by whichever node is asked.

use std::time::Duration;

use peat_gateway_cluster::MemberAnswer;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::access::{Operation, Resource, authorize};
use super::{Call, Error, Kind, Reply, Service};
use crate::backup::BackupStatus;

/// How long a member may take to answer; then it is listed with that problem.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// What members ask each other, as JSON. Other builds read questions and answers, so fields that are added must be optional.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Question {
    /// Answered with [`Vitals`].
    Vitals,
    /// Answered with a [`BackupStatus`], or null where the node saves no backups.
    Backups,
    /// Orders a snapshot, and is answered like [`Question::Backups`].
    BackUpNow,
    /// Returns the completeness of the formations that the node observes; none unless it is the leader.
    Completeness,
}

/// A node's uptime, disk space, clock offset and certificate expiries.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Vitals {
    /// The time since the node started, in ms.
    pub uptime_ms: u64,
    /// Free bytes on the file system of the data directory.
    pub disk_free_bytes: u64,
    /// The size of the data directory's file system, in bytes.
    pub disk_total_bytes: u64,
    /// How far the node's clock is ahead of the voters' median, in ms; null until a majority has
    /// reported its time.
    pub clock_offset_ms: Option<i64>,
    /// Unix time in ms at which the certificate for other nodes expires; null without one.
    pub peer_certificate_expires_at: Option<u64>,
    /// Unix time in ms at which the HTTP API's certificate expires; null without one.
    pub api_certificate_expires_at: Option<u64>,
    /// The hash of the UI that the node serves.
    pub ui: String,
}

/// An answer from each member.
pub type Survey<T> = Reply<Vec<MemberAnswer<T>>>;

impl Service {
    /// Returns each member's vitals.
    ///
    /// # Errors
    /// The caller may not read the cluster.
    pub async fn vitals(&self, call: &Call) -> Result<Survey<Vitals>, Error> {
        self.survey(call, Operation::ReadCluster, Question::Vitals).await
    }

    /// Returns each member's backups.
    ///
    /// # Errors
    /// The caller may not read the cluster.
    pub async fn backups(&self, call: &Call) -> Result<Survey<Option<BackupStatus>>, Error> {
        self.survey(call, Operation::ReadCluster, Question::Backups).await
    }

    /// Has each member that saves backups begin one now.
    ///
    /// # Errors
    /// `backups_not_configured` where no member that answers has a directory for them.
    pub async fn back_up_now(&self, call: &Call) -> Result<Survey<Option<BackupStatus>>, Error> {
        let reply = self.survey(call, Operation::SaveSnapshot, Question::BackUpNow).await?;
        if !reply.value.iter().any(|member| matches!(member.answer, Ok(Some(_)))) {
            let detail = "no node that answers saves backups: set PEAT_BACKUP_DIR, or download one with `peat-gateway snapshot save`";
            return Err(Error::new(Kind::Conflict, "backups_not_configured", detail));
        }
        // A new backup pushes the oldest one out, so the audit log must say who ordered it.
        self.audit_snapshot(call, "POST /cluster/backups").await;
        Ok(reply)
    }

    async fn survey<T: DeserializeOwned>(
        &self,
        call: &Call,
        operation: Operation,
        question: Question,
    ) -> Result<Survey<T>, Error> {
        authorize(&call.caller, operation, Resource::Platform)?;
        self.ask_members(question).await
    }

    /// Asks all members, and returns their answers by name.
    pub(super) async fn ask_members<T: DeserializeOwned>(
        &self,
        question: Question,
    ) -> Result<Survey<T>, Error> {
        let question = serde_json::to_string(&question).map_err(Error::internal)?;
        let read = |text: String| {
            serde_json::from_str(&text)
                .map_err(|error| format!("could not read the node's answer: {error}"))
        };
        let mut members = self.cluster.survey(&question, ANSWER_TIMEOUT).await;
        members.sort_by(|one, other| one.name.cmp(&other.name));
        let value = members.into_iter().map(|MemberAnswer { node_id, name, answer }| {
            MemberAnswer { node_id, name, answer: answer.and_then(read) }
        });
        Ok(Reply { value: value.collect(), index: self.applied_index() })
    }
}
