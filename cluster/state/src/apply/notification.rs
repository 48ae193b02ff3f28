//! Stores notifiers, and the message that each has yet to acknowledge. (ADR 0068)

use std::collections::BTreeSet;

use super::work::{ApplyContext, Decided, check_revision, echo, found, reject, truncated};
use crate::command::{NotifierUpdate, ReportNotifier, SetNotifier};
use crate::outcome::Outcome;
use crate::record::{NOTIFIERS_MAX, Notification, NotifiedProblem, Notifier};
use crate::rejection::Message;
use crate::space::Space;
use crate::{keys, query};

pub(super) fn set(work: &mut ApplyContext<'_>, command: SetNotifier) -> Decided {
    let SetNotifier { org_id, name, expected_revision, settings, is_redirected } = command;
    let owner = org_id.as_ref();
    if let Some(org) = owner {
        work.parent_organization(org)?;
    }
    let before = query::notifier(&work.rows, owner, &name)?;
    check_revision(expected_revision, before.as_ref().map_or(0, |before| before.revision))?;
    let key = keys::notifier(owner, &name);
    let secret_key = keys::notifier_secret(owner, &name);
    let Some((settings, secret)) = settings else {
        found(before, || Message::NotifierNotFound { name: echo(&name) })?;
        work.rows.delete(Space::Cluster, key)?;
        work.rows.delete(Space::ForwardingCredentials, secret_key)?;
        return Ok(Outcome::Done);
    };
    if before.is_none() && query::notifiers(&work.rows, owner)?.len() >= NOTIFIERS_MAX {
        return reject(Message::TooManyNotifiers);
    }
    let kept = before.filter(|_| !is_redirected).unwrap_or_default();
    let notifier = Notifier { org_id, name, settings, revision: work.entry.index, ..kept };
    work.rows.put_record(Space::Cluster, key, &notifier)?;
    work.rows.put_record(Space::ForwardingCredentials, secret_key, &secret)?;
    Ok(Outcome::Done)
}

pub(super) fn report(work: &mut ApplyContext<'_>, command: ReportNotifier) -> Decided {
    let ReportNotifier { org_id, name, revision, update, .. } = command;
    let stored = query::notifier(&work.rows, org_id.as_ref(), &name)?;
    let Some(mut notifier) = stored.filter(|stored| stored.revision == revision) else {
        return Ok(Outcome::Done);
    };
    match (update, notifier.pending.as_ref().map(|pending| pending.index)) {
        (NotifierUpdate::Queue(queued), None) => {
            let (open, ended): (Vec<_>, Vec<_>) =
                queued.into_iter().partition(|one| one.ending.is_none());
            let mut resolved = difference(&notifier.open, &open);
            for problem in &mut resolved {
                let ended = ended.iter().find(|one| one.identity() == problem.identity());
                problem.ending = ended.and_then(|one| one.ending.clone());
            }
            notifier.pending = Some(Notification {
                index: work.entry.index,
                at: work.entry.now,
                raised: difference(&open, &notifier.open),
                resolved,
            });
            notifier.open = open;
        }
        (NotifierUpdate::Delivered(index), Some(pending)) if index == pending => {
            notifier.pending = None;
            notifier.failure = None;
            notifier.delivered_at = Some(work.entry.now);
        }
        (NotifierUpdate::Failed(reason), Some(_)) => {
            notifier.failure = Some(truncated(&reason).to_owned());
        }
        _ => return Ok(Outcome::Done),
    }
    work.rows.put_record(Space::Cluster, keys::notifier(org_id.as_ref(), &name), &notifier)?;
    Ok(Outcome::Done)
}

fn difference(all: &[NotifiedProblem], except: &[NotifiedProblem]) -> Vec<NotifiedProblem> {
    let except: BTreeSet<_> = except.iter().map(NotifiedProblem::identity).collect();
    all.iter().filter(|problem| !except.contains(&problem.identity())).cloned().collect()
}
