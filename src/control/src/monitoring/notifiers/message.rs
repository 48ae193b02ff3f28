//! Encodes a notifier's messages. The bytes depend only on the stored notifier, so every leader sends the same.

use std::collections::BTreeMap;
use std::sync::Arc;

use peat_gateway_cdc::Message;
use peat_gateway_cdc::sinks::Delivery;
use peat_gateway_crypto::sha256;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32};
use peat_gateway_state::record::{Notification, NotifiedProblem, Notifier, NotifierFormat};
use serde_json::{Value, json};

/// Maximum number of problems of one kind that a chat message lists.
const LINES_PER_KIND_MAX: usize = 5;
/// Size of a chat message's section at which further lines are only counted. Mattermost splits posts at 16,383 characters.
const SECTION_BYTES_MAX: usize = 4000;
/// The kind of the message that stands in for one that the webhook doesn't accept.
const NOTICE: &str = "notice";

/// A queued message, or some of its problems.
pub(super) struct Part {
    notifier: Arc<Notifier>,
    notification: Notification,
    /// The halves that lead from the message to this part, which make its ID.
    path: String,
}

impl Part {
    pub(super) fn new(notifier: &Notifier, notification: &Notification) -> Self {
        Self {
            notifier: Arc::new(notifier.clone()),
            notification: notification.clone(),
            path: String::new(),
        }
    }
}

impl Message for Part {
    fn delivery(&self) -> Delivery {
        let is_heartbeat =
            self.notification.raised.is_empty() && self.notification.resolved.is_empty();
        encode(
            &self.notifier,
            if is_heartbeat { "heartbeat" } else { "problems" },
            &self.notification,
            &self.path,
        )
    }

    fn split(&self) -> Option<[Self; 2]> {
        let mut first = self.notification.clone();
        let mut second = self.notification.clone();
        let half =
            Some((first.raised.len() + first.resolved.len()) / 2).filter(|half| *half > 0)?;
        second.raised = first.raised.split_off(half.min(first.raised.len()));
        second.resolved = first.resolved.split_off(half - first.raised.len());
        Some([(first, 0), (second, 1)].map(|(notification, half)| Self {
            notifier: Arc::clone(&self.notifier),
            notification,
            path: format!("{}/{half}", self.path),
        }))
    }
}

/// Returns the message that says that a queued one wasn't accepted. It has no text from a tenant or a device.
pub(super) fn notice(notifier: &Notifier, notification: &Notification) -> Delivery {
    let mut empty = Notification::default();
    empty.index = notification.index;
    empty.at = notification.at;
    encode(notifier, NOTICE, &empty, "/notice")
}

/// Returns a test message.
pub(super) fn test(notifier: &Notifier) -> Delivery {
    let mut notification = Notification::default();
    notification.at = unix_ms();
    encode(notifier, "test", &notification, "")
}

fn encode(
    notifier: &Notifier,
    kind: &'static str,
    notification: &Notification,
    part: &str,
) -> Delivery {
    let owner = chain_name(notifier.org_id.as_ref());
    let Notification { index, at, raised, resolved, .. } = notification;
    let id = Hash32(sha256::digest(format!("{owner}/{}/{index}/{at}{part}", notifier.name)));
    let mut body = match notifier.settings.format {
        NotifierFormat::Slack => json!({ "text": chat_text(notifier, kind, notification) }),
        _ => json!({
            "id": id.to_string(),
            // Receivers know no other type without problems.
            "type": if kind == NOTICE { "heartbeat" } else { kind },
            "org_id": notifier.org_id,
            "notifier": notifier.name,
            "timestamp_ms": at,
            "raised": raised.iter().map(problem_json).collect::<Value>(),
            "resolved": resolved.iter().map(problem_json).collect::<Value>(),
            "open": notifier.open.len(),
        }),
    };
    if kind == NOTICE && notifier.settings.format != NotifierFormat::Slack {
        body["undelivered"] = true.into();
    }
    Delivery {
        sequence: *index,
        event_id: id,
        app: AppId::from_trusted("_notifier"),
        document: DocumentKey::from_trusted(&notifier.name),
        kind,
        observed_at: *at,
        body: body.to_string().into(),
        is_dead_letter: true,
        unjournaled: None,
        location: Default::default(),
    }
}

fn problem_json(problem: &NotifiedProblem) -> Value {
    let NotifiedProblem { kind, org_id, node, subject, message, since, link, ending, .. } = problem;
    let mut json = json!({"kind": kind, "org_id": org_id, "node": node, "subject": subject, "message": message, "since": since});
    // A message that an earlier release has queued keeps its bytes.
    for (name, value) in [("link", link), ("ending", ending)] {
        if let Some(value) = value {
            json[name] = value.as_str().into();
        }
    }
    json
}

fn chat_text(notifier: &Notifier, kind: &str, notification: &Notification) -> String {
    let owner = notifier.org_id.as_ref().map_or_else(String::new, |org| format!(" ({org})"));
    let raised = &notification.raised;
    let (resolved, unfixed): (Vec<_>, Vec<_>) =
        notification.resolved.iter().cloned().partition(|one| one.ending.is_none());
    let headline = match kind {
        "test" => "this is a test message".to_owned(),
        "heartbeat" => "heartbeat".to_owned(),
        NOTICE => "this webhook didn't accept a message, so see `peat-gateway problems`".to_owned(),
        _ if unfixed.is_empty() => format!("{} new, {} resolved", raised.len(), resolved.len()),
        _ => format!(
            "{} new, {} resolved, {} ended without a fix",
            raised.len(),
            resolved.len(),
            unfixed.len()
        ),
    };
    let open = if notifier.open.len() == 1 {
        "1 problem is".to_owned()
    } else {
        format!("{} problems are", notifier.open.len())
    };
    let sections = [
        section(":red_circle: New", raised),
        section(":white_check_mark: Resolved", &resolved),
        section(":large_yellow_circle: Ended without a fix", &unfixed),
    ];
    format!("peat-gateway{owner}: {headline}; {open} open.{}", sections.concat())
}

/// Lists problems in a code block, in which neither Slack nor Mattermost sees markup or mentions.
fn section(title: &str, problems: &[NotifiedProblem]) -> String {
    let mut text = String::new();
    let mut listed = BTreeMap::<&str, usize>::new();
    let mut unlisted = BTreeMap::<&str, usize>::new();
    for problem in problems {
        let count = listed.entry(&problem.kind).or_default();
        if *count == LINES_PER_KIND_MAX || text.len() >= SECTION_BYTES_MAX {
            *unlisted.entry(&problem.kind).or_default() += 1;
            continue;
        }
        *count += 1;
        let place =
            problem.org_id.as_ref().or(problem.node.as_ref()).map_or("cluster", String::as_str);
        let line = match (&problem.ending, &problem.link) {
            (Some(ending), _) => format!("{place} ({ending}): {}", problem.message),
            (None, Some(link)) => format!("{place}: {} {link}", problem.message),
            (None, None) => format!("{place}: {}", problem.message),
        };
        text.extend([&inert(&line), "\n"]);
    }
    text.extend(
        unlisted.iter().map(|(kind, count)| format!("and {count} more: {}\n", inert(kind))),
    );
    if text.is_empty() { text } else { format!("\n{title}\n```\n{text}```") }
}

/// Keeps a name that a device or a tenant chose from ending the block, or from becoming one of Slack's `<…>` commands.
fn inert(text: &str) -> String {
    let replace = |character| match character {
        '`' => '\'',
        '<' => '‹',
        '>' => '›',
        other if char::is_control(other) => ' ',
        other => other,
    };
    text.chars().map(replace).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chat_message_is_bounded_and_keeps_names_from_becoming_markup() {
        let mut problem = NotifiedProblem::default();
        problem.kind = "sinks".into();
        problem.message = "```\n<!channel> @all".into();
        let mut notifier = Notifier::default();
        let mut notification = Notification::default();
        notifier.open = vec![problem.clone(); 7];
        notification.raised = vec![problem; 7];
        let lines = "cluster: ''' ‹!channel› @all\n".repeat(LINES_PER_KIND_MAX);
        assert_eq!(
            chat_text(&notifier, "problems", &notification),
            format!(
                "peat-gateway: 7 new, 0 resolved; 7 problems are open.\n:red_circle: New\n```\n{lines}and 2 more: sinks\n```"
            )
        );
    }
}
