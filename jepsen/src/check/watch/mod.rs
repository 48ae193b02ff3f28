//! Checks that a client of `/watch` learns of every change, across reconnections.
//!
//! A message's ID claims that all changes up to that log index have been sent. The writers' responses say which changes
//! have which index, so each message is compared with the changes between the previous ID and its own. Changes to one
//! path may be merged into the latest, and a `reset` claims nothing. Each violation begins with the name that etcd has
//! for the property.

mod objects;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::Finding;
use super::registers::RegisterHistories;
use crate::history::{Event, Extension, Operation, PathSeen, Payload, WatchMessage};
use objects::Objects;

/// Returns `None` for a run without this workload.
pub(super) fn check(
    events: &[Event],
    operations: &[Operation<'_>],
    registers: &RegisterHistories,
) -> Option<Finding> {
    let mut clients = BTreeMap::<&str, Vec<(&WatchMessage, u64)>>::new();
    for event in events {
        if let Payload::Extension(Extension::Watch(message)) = &event.what {
            clients.entry(&event.process).or_default().push((message, event.index));
        }
    }
    if clients.is_empty() {
        return None;
    }
    let objects = objects::of(registers, operations);
    let mut finding = Finding::new("watch", "messages");
    let mut counts = Counts::default();
    for (name, messages) in clients {
        let mut client = Client::new(name, &objects, &mut finding, &mut counts);
        for (message, event) in messages {
            client.receive(message, event);
        }
    }
    let Counts { changes, resumptions, resets } = counts;
    // A stream that sends nothing but resets violates no property.
    if resumptions == 0 {
        finding.unknown("no stream was resumed across a change without a reset");
    }
    finding.notes.push(format!(
        "{changes} changes compared with the writers', {resumptions} resumptions without a reset, {resets} resets"
    ));
    Some(finding)
}

/// How much of the history proves something.
#[derive(Default)]
struct Counts {
    changes: usize,
    resumptions: u64,
    resets: u64,
}

/// Checks one client's messages in order.
struct Client<'h> {
    name: &'h str,
    objects: &'h Objects,
    finding: &'h mut Finding,
    counts: &'h mut Counts,
    /// The ID of the previous message.
    position: u64,
    /// The indexes in the history of the previous and the current message.
    events: [u64; 2],
    /// Whether the position is still the one that the client resumed from.
    is_resuming: bool,
    /// The revisions that the client has received since its last reset.
    received: HashSet<(&'h str, u64)>,
    /// The paths that exist according to the messages since the last reset.
    existing: BTreeSet<&'h str>,
}

impl<'h> Client<'h> {
    fn new(
        name: &'h str,
        objects: &'h Objects,
        finding: &'h mut Finding,
        counts: &'h mut Counts,
    ) -> Self {
        Self {
            name,
            objects,
            finding,
            counts,
            position: 0,
            events: [0; 2],
            is_resuming: false,
            received: HashSet::new(),
            existing: BTreeSet::new(),
        }
    }

    fn receive(&mut self, message: &'h WatchMessage, event: u64) {
        self.finding.checked += 1;
        self.events = [self.events[1], event];
        match message {
            WatchMessage::Hello { id, after, .. } => {
                if let Some(after) = after.filter(|after| after != id) {
                    self.violation(&format!(
                        "resumable: a stream that was resumed after {after} began at {id}"
                    ));
                }
                self.position = *id;
                self.is_resuming = after.is_some();
            }
            WatchMessage::Changed { id, paths } => {
                self.check_entries(*id, paths);
                self.check_atomic(paths);
                self.advance(*id, paths, "reliable");
            }
            WatchMessage::Bookmark { id } => self.advance(*id, &[], "bookmarkable"),
            WatchMessage::Reset { id } => {
                self.counts.resets += 1;
                self.position = *id;
                self.is_resuming = false;
                self.received.clear();
                self.existing.clear();
            }
        }
    }

    /// Checks that each entry is a real change, and belongs in this message.
    fn check_entries(&mut self, id: u64, paths: &'h [PathSeen]) {
        // Nodes merge changes at different indexes, so the first message of a resumed stream can reach back.
        let floor = if self.is_resuming { 0 } else { self.position };
        let mut newest = BTreeMap::new();
        for PathSeen { path, revision } in paths {
            let object = self.objects.get(path);
            let Some(revision) = *revision else {
                if object.is_some_and(|object| !object.may_be_deleted(floor, id)) {
                    self.violation(&format!(
                        "authentic: {path} was reported as deleted, but nobody deleted it between {floor} and {id}"
                    ));
                }
                continue;
            };
            let is_new = self.received.insert((path, revision));
            let previous = newest.insert(path, revision);
            let change = format!("revision {revision} of {path}");
            if object.is_some_and(|object| !object.may_have_revision(revision)) {
                self.violation(&format!("authentic: nobody wrote {change}"));
            } else if revision > id {
                self.violation(&format!("ordered: {change} was sent with the earlier ID {id}"));
            } else if let Some(previous) = previous.filter(|previous| *previous > revision) {
                self.violation(&format!("ordered: {change} came after revision {previous}"));
            } else if !is_new && (revision <= floor || previous == Some(revision)) {
                self.violation(&format!("unique: {change} was sent twice"));
            } else if revision <= floor {
                self.violation(&format!("bookmarkable: {change} was sent after ID {floor}"));
            }
        }
    }

    /// Checks that a tenant's formations and sinks, which are deleted in the same log entry, are in the same message.
    fn check_atomic(&mut self, paths: &'h [PathSeen]) {
        for PathSeen { path, revision } in paths {
            if revision.is_some() {
                self.existing.insert(path);
            } else {
                self.existing.remove(path.as_str());
            }
        }
        for PathSeen { path, .. } in paths {
            if self.existing.contains(path.as_str()) {
                continue;
            }
            let prefix = format!("{path}/");
            let left = self.existing.iter().find(|other| other.starts_with(&prefix));
            if let Some(left) = left {
                self.violation(&format!("atomic: {path} was reported as deleted without {left}"));
            }
        }
    }

    /// Moves to a message's ID, and checks that `paths` covers every change on the way.
    fn advance(&mut self, id: u64, paths: &[PathSeen], property: &str) {
        let position = std::mem::replace(&mut self.position, id);
        if id < position {
            self.violation(&format!("ordered: ID {id} came after ID {position}"));
        }
        if id <= position {
            return;
        }
        let is_resuming = std::mem::take(&mut self.is_resuming);
        let property = if is_resuming { "resumable" } else { property };
        let mut changes = 0;
        for (path, object) in self.objects {
            let between = object.changes.range(position + 1..=id);
            changes += between.clone().count();
            let Some((&index, change)) = between.last() else { continue };
            let entry = paths.iter().rfind(|entry| entry.path == *path);
            let is_covered = entry.is_some_and(|entry| match entry.revision {
                Some(revision) => revision >= index,
                None => object.may_be_deleted(index - 1, id),
            });
            if !is_covered {
                let message = format!(
                    "{property}: the stream went from ID {position} to {id} without the change of {path} at {index} ({})",
                    self.name
                );
                self.finding.violation(message, &[change.event, self.events[0], self.events[1]]);
            }
        }
        self.counts.changes += changes;
        self.counts.resumptions += u64::from(is_resuming && changes > 0);
    }

    fn violation(&mut self, message: &str) {
        self.finding.violation(format!("{message} ({})", self.name), &self.events);
    }
}
