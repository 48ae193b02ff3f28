//! The details of requests about presence and notifiers.

use crate::command::{ChangePresence, PresenceChange, SetNotifier};
use crate::description::DEVICE_NAME_DETAIL;
use crate::ids::MeshNodeId;
use crate::record::AuditDetail;

fn optional(name: &str, value: Option<impl ToString>) -> AuditDetail {
    AuditDetail::new(name, value.map_or_else(|| "none".to_owned(), |value| value.to_string()))
}

pub(super) fn of_presence(command: &ChangePresence) -> Vec<AuditDetail> {
    let mut details = Vec::from_iter(command.device.map(|key| AuditDetail::new("device", key)));
    for change in &command.changes {
        let detail = match change {
            PresenceChange::Interval(ms) => optional("contact_interval_ms", *ms),
            PresenceChange::Mute(ms) => optional("muted_for_ms", *ms),
            PresenceChange::Retire(is_retired) => AuditDetail::new("retired", is_retired),
            PresenceChange::Replace(old) => AuditDetail::new("replaces", old),
            PresenceChange::Rekey(old) => AuditDetail::new("former_key", old),
            PresenceChange::Unlink(former) => AuditDetail::new("unlinked", former),
            PresenceChange::HeartbeatCollection(name) => {
                optional("heartbeat_collection", name.as_ref())
            }
            PresenceChange::SelectorInterval(selector, ms) => {
                details.push(AuditDetail::new("selector", selector));
                optional("contact_interval_ms", *ms)
            }
            PresenceChange::SelectorMute(selector, ms) => {
                details.push(AuditDetail::new("selector", selector));
                optional("muted_for_ms", *ms)
            }
            PresenceChange::List(name, labels) => {
                details.push(AuditDetail::new(DEVICE_NAME_DETAIL, name));
                details.extend(labels.iter().map(|(label, value)| match value {
                    Some(value) => AuditDetail::new(&format!("label.{label}"), value),
                    None => AuditDetail::new("removed_label", label),
                }));
                continue;
            }
            PresenceChange::Unlist(name) => {
                details.push(AuditDetail::new(DEVICE_NAME_DETAIL, name));
                AuditDetail::new("listed", false)
            }
        };
        details.push(detail);
    }
    details.extend(of_names(command.derived_names.as_deref()));
    details
}

pub(super) fn of_names(names: Option<&[MeshNodeId]>) -> impl Iterator<Item = AuditDetail> {
    names.into_iter().flatten().map(|name| AuditDetail::new(DEVICE_NAME_DETAIL, name))
}

pub(super) fn of_notifier(command: &SetNotifier) -> Vec<AuditDetail> {
    let Some((settings, _)) = &command.settings else {
        return vec![AuditDetail::new("notifier", "deleted")];
    };
    vec![
        AuditDetail::new("origin", &settings.origin),
        AuditDetail::new("format", settings.format.word()),
        AuditDetail::new("delay_ms", settings.delay_ms),
        optional("heartbeat_interval_ms", settings.heartbeat_interval_ms),
        AuditDetail::new("selector", settings.selector.as_deref().unwrap_or_default()),
    ]
}
