//! Lets tests run the task's steps at a time of their choice.

use std::sync::Arc;

use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::query;
use tokio::sync::Semaphore;

use super::forget::forget;
use super::pass::{Knowledge, Outlook, Pass};
use super::trim::{Split, trim};
use super::worker::Worker;
use crate::journal::Journal;
use crate::journal::maintenance::{MaintenanceError, Target};
use crate::journal::proposer::Proposer;

fn worker<J: Journal>(proposer: &Proposer<J>) -> Worker<J> {
    Worker::new(proposer.clone(), Arc::new(Semaphore::new(1)))
}

/// Trims a document to `floor`, even within its newest events, and forgets the hashes below it.
pub(crate) async fn trim_now<J: Journal>(
    proposer: &Proposer<J>,
    app: &AppId,
    document: &DocumentKey,
    floor: u64,
) -> Result<(), String> {
    let target = Target { org: proposer.org.clone(), app: app.clone(), document: document.clone() };
    let trimmed = async {
        let floor = floor.min(target.record(&*proposer.journal.view())?.document_sequence);
        if floor > 0 {
            trim(&mut worker(proposer), &target, floor, Split::Allowed).await?;
            forget(&mut worker(proposer), &target).await?;
        }
        Ok(())
    };
    trimmed.await.map_err(|error: MaintenanceError| error.to_string())
}

/// Runs a new leader's first pass as if it were `now`. Returns when the next one is due.
pub(crate) async fn pass_at<J: Journal>(proposer: &Proposer<J>, now: u64) -> Option<u64> {
    let organization = query::organization(&*proposer.journal.view(), &proposer.org);
    let organization =
        organization.expect("the state is readable").expect("the organization exists");
    let pass = Pass {
        worker: worker(proposer),
        knowledge: &mut Knowledge::default(),
        retention: organization.history_retention.unwrap_or_default(),
        now,
        outlook: Outlook::default(),
    };
    pass.run().await.expect("the pass completes").due_at
}
