//! `cluster vitals` and `cluster backups`: status reported by each node.

use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{MemberBackups, MemberVitals};
use peat_gateway_client::{Client, Response, requests};

use super::fields::{columns, items};
use super::output::Column;
use super::{Context, Exit, Failure, output, wait};

const VITALS: &[Column] = columns! { MemberVitals:
    ("NAME", (member).name),
    ("UPTIME MS", vitals?.uptime_ms),
    ("FREE BYTES", vitals?.disk_free_bytes),
    ("CLOCK OFFSET MS", vitals?.clock_offset_ms),
    ("PEER CERTIFICATE EXPIRES", vitals?.peer_certificate_expires_at),
    ("API CERTIFICATE EXPIRES", vitals?.api_certificate_expires_at),
    ("PROBLEM", (member).problem),
};

const BACKUPS: &[Column] = columns! { MemberBackups:
    ("NAME", (member).name),
    ("DIRECTORY", backups?.directory),
    ("LAST", backups?.snapshots[0].saved_at),
    ("INDEX", backups?.snapshots[0].index),
    ("BYTES", backups?.snapshots[0].bytes),
    ("NEXT", backups?.next_at),
    ("RECOVERY FILE", backups?.recovery_file),
    ("FAILURE", backups?.failure?.reason),
    ("PROBLEM", (member).problem),
};

/// Prints each node's vitals.
pub(super) async fn vitals(context: &Context) -> Result<(), Failure> {
    context.list(requests::list_vitals(), VITALS).await
}

/// Prints each node's backups. With `now`, the nodes save one first, and the command fails unless all succeed.
pub(super) async fn backups(context: &Context, now: bool) -> Result<(), Failure> {
    if !now {
        return context.list(requests::list_backups(), BACKUPS).await;
    }
    let (response, outcome) = back_up_now(&context.client).await?;
    context.print_rows(BACKUPS, items(response.json()))?;
    outcome
}

/// Has the nodes save a backup. Returns their status afterward, and whether all have succeeded.
pub(crate) async fn back_up_now(
    client: &Client,
) -> Result<(Response<Vec<MemberBackups>>, Result<(), Failure>), Failure> {
    let mut response = client.send(requests::back_up_now()).await?;
    let mut nodes = response.decode()?;
    let not_started = first_failure(&nodes, member_problem);
    let is_saving =
        |node: &MemberBackups| node.backups.as_ref().is_some_and(|backups| backups.saving);
    wait::indefinitely(async || {
        if nodes.iter().any(is_saving) {
            response = client.list(requests::list_backups()).await?;
            nodes = response.decode()?;
        }
        Ok(!nodes.iter().any(is_saving))
    })
    .await?;
    let failure = not_started
        .or_else(|| first_failure(&nodes, member_problem))
        .or_else(|| first_failure(&nodes, backup_failure));
    Ok((response, failure.map_or(Ok(()), Err)))
}

fn member_problem(node: &MemberBackups) -> Option<&str> {
    node.member.problem.as_deref()
}

fn backup_failure(node: &MemberBackups) -> Option<&str> {
    Some(&node.backups.as_ref()?.failure.as_ref()?.reason)
}

/// Returns a failure for the first node for which `reason` returns one.
fn first_failure(
    nodes: &[MemberBackups],
    reason: fn(&MemberBackups) -> Option<&str>,
) -> Option<Failure> {
    nodes.iter().find_map(|node| {
        let reason = replace_invisible(reason(node)?);
        let name = output::cell(Some(&node.member.name.as_str().into()));
        Some(Failure::new(Exit::Failed, format!("{name} failed to save a backup: {reason}")))
    })
}
