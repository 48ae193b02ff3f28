//! Has the other nodes confirm, at each start, that this node's disk still has the votes and
//! entries that the node acknowledged.
//!
//! ```text
//!  start ─► every member: what did I promise you?
//!             all remember no more than there is here ─────────► votes, follows, campaigns
//!             one remembers more: the disk was set back in time ─► out of service, for good
//!             one doesn't answer ──► after a while the others' word counts, if they are a majority;
//!                                    where the data directory is a copy, everybody's word is needed
//! ```
//!
//! A node can't detect a rollback alone, because an old copy of a disk is consistent in itself. The
//! question is repeated now and then, because a virtual machine can be set back while running.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use peat_gateway_proto::cluster as proto;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Code;

use super::damage::take_out_of_service;
use crate::blocking::blocking;
use crate::node::core::SharedCore;
use crate::node::core::disk::{ConfirmedDisk, Standing};
use crate::node::departure::Exit;
use crate::node::readiness::Readiness;
use crate::raft::{Member, Promise};
use crate::store::PromisesFile;
use crate::transport::promises::Promises;
use crate::wire::stored::log_id_from_stored;

/// How long a start waits for a member that doesn't answer.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// How long one answer may take.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two rounds of questions at the start.
const ROUND_PAUSE: Duration = Duration::from_millis(100);
/// Pause between two rounds of questions later.
const LATER_PAUSE: Duration = Duration::from_secs(10);
/// How often new promises of the other nodes are written to disk.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// What one member answered.
enum Answer {
    /// No answer; the member may be down.
    Silence,
    /// The member knows of nothing that this node's disk lacks.
    Confirms,
    /// The member remembers a promise that this node's disk doesn't have.
    Knows(Promise),
}

/// Names the silent members that a copied data directory waits for.
fn describe(silent: &[&Member]) -> String {
    let named = silent.iter().map(|member| format!("{} at {}", member.name, member.peer_address));
    format!(
        "this data directory is a copy, and may be an old one: this node takes part once every member has \
         confirmed that nothing is missing in it, and these don't answer: {}. Start them; where one is lost for \
         good and the copy is the newest, delete the file promises in the data directory and start this node again",
        named.collect::<Vec<_>>().join(", ")
    )
}

/// This node's disk was set back in time.
struct SetBack;

/// Asks the other members to confirm this node's disk.
pub(crate) struct Confirmation<'a> {
    pub(crate) core: &'a SharedCore,
    pub(crate) readiness: &'a Readiness,
    pub(crate) exit: &'a Exit,
}

impl Confirmation<'_> {
    /// Asks until the disk is confirmed, and now and then from then on.
    pub(crate) async fn ask(&self, is_copy: bool) {
        let begun = Instant::now();
        let mut confirmed_by = BTreeSet::new();
        loop {
            let (others, quorum) = self.others();
            let asked: Vec<_> =
                others.iter().filter(|(node, _)| !confirmed_by.contains(node)).collect();
            if self.ask_all(&asked, &mut confirmed_by).await.is_err() {
                return;
            }
            let silent: Vec<&Member> = others
                .iter()
                .filter(|(node, _)| !confirmed_by.contains(node))
                .map(|(_, member)| member)
                .collect();
            // Learners count too: a learner may have become a voter while this node was down, and this node hears
            // of the promotion only after its disk is confirmed.
            let is_enough = confirmed_by.len() + 1 >= quorum;
            if silent.is_empty() || !is_copy && is_enough && begun.elapsed() >= SILENCE_MAX {
                break;
            }
            if is_copy && is_enough {
                self.readiness.waits_for(Some(describe(&silent)));
            }
            tokio::time::sleep(ROUND_PAUSE).await;
        }
        self.readiness.waits_for(None);
        self.core.disk.set(Standing::Confirmed);
        self.core.mind_campaigns();
        loop {
            tokio::time::sleep(LATER_PAUSE).await;
            let (others, _) = self.others();
            if self.ask_all(&others.iter().collect::<Vec<_>>(), &mut confirmed_by).await.is_err() {
                return;
            }
        }
    }

    /// The other members, and how many voters are a majority.
    fn others(&self) -> (Vec<(u64, Member)>, usize) {
        let metrics = self.core.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let nodes = metrics.membership_config.nodes();
        let others = nodes
            .filter(|(node, _)| **node != self.core.node_id().0)
            .map(|(node, member)| (*node, member.clone()));
        (others.collect(), metrics.membership_config.voter_ids().count() / 2 + 1)
    }

    /// Asks the members for this node's recorded promises, and notes which members confirm its
    /// disk.
    async fn ask_all(
        &self,
        members: &[&(u64, Member)],
        confirmed_by: &mut BTreeSet<u64>,
    ) -> Result<(), SetBack> {
        let asked = members.iter().map(|(node, member)| async move {
            let asking = self.what_was_promised(*node, member);
            let answer = tokio::time::timeout(ANSWER_TIMEOUT, asking).await;
            (*node, member, answer.unwrap_or(Answer::Silence))
        });
        for (node, member, answer) in join_all(asked).await {
            match answer {
                Answer::Silence => {}
                Answer::Confirms => {
                    confirmed_by.insert(node);
                }
                Answer::Knows(promise) => {
                    self.core.disk.set(Standing::SetBack);
                    let what = self.set_back(&promise, member);
                    take_out_of_service(self.core, what).await;
                    return Err(SetBack);
                }
            }
        }
        Ok(())
    }

    async fn what_was_promised(&self, node: u64, member: &Member) -> Answer {
        let peer = self.core.peers.peer(node, &member.peer_address);
        let asking = async {
            let question = peer.request(proto::PromisedRequest {})?;
            peer.cluster()?.promised(question).await
        };
        let promise = match asking.await {
            Ok(answer) => answer.into_inner().promise,
            // The member runs an older build that records no promises.
            Err(status) if status.code() == Code::Unimplemented => None,
            Err(status) => {
                self.exit.note_removal(self.core, &status).await;
                return Answer::Silence;
            }
        };
        let promise = promise.map(|promise| Promise {
            term: promise.term,
            acknowledged: promise.acknowledged.as_ref().map(log_id_from_stored),
        });
        // The local state is read after the answer, so that promises made meanwhile are included.
        match promise {
            Some(promise) if promise.is_forgotten(&self.core.store.promise()) => {
                Answer::Knows(promise)
            }
            _ => Answer::Confirms,
        }
    }

    fn set_back(&self, promise: &Promise, member: &Member) -> String {
        let here = self.core.store.promise();
        let entry = |promise: &Promise| promise.acknowledged.map_or(0, |id| id.index);
        format!(
            "its disk was set back in time: {} at {} knows that this node had log entry {} in term {}, and the \
             data directory ends with entry {} in term {}. It is an old copy, or the machine was restored",
            member.name,
            member.peer_address,
            entry(promise),
            promise.term,
            entry(&here),
            here.term
        )
    }
}

/// Writes the other nodes' promises to disk until `shutdown`.
pub(crate) async fn write(
    disk: &ConfirmedDisk,
    promises: &Promises,
    file: PromisesFile,
    shutdown: CancellationToken,
) {
    // A write records the new inode, after which the file no longer looks like a copy. So nothing
    // is written until the disk is confirmed.
    if !matches!(shutdown.run_until_cancelled(disk.confirmed()).await, Some(Ok(()))) {
        return;
    }
    let file = Arc::new(file);
    let mut new = Some(promises.all());
    loop {
        if let Some(promises) = new {
            let file = file.clone();
            let written = blocking(move || file.write(promises)).await;
            if let Ok(Err(error)) = written {
                // The log is on the same disk, and its failures end the node.
                tracing::warn!(%error, "could not write down what the other nodes have promised");
            }
        }
        let pause = tokio::time::sleep(WRITE_INTERVAL);
        let ends = shutdown.run_until_cancelled(pause).await.is_none();
        new = promises.take_new();
        if ends && new.is_none() {
            return;
        }
    }
}
