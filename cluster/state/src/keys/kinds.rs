//! The true names of rows. [`Space`] can't grow, so newer kinds of rows share the key spaces of older ones.

use crate::codec::take_text;
use crate::space::Space;

impl Space {
    /// Returns the name of a row's kind, which is this key space's unless the row only shares it.
    ///
    /// Internal: not part of the API.
    #[doc(hidden)]
    pub fn row_kind(self, key: &[u8]) -> &'static str {
        guest(self, key).unwrap_or_else(|| self.name())
    }
}

fn guest(space: Space, key: &[u8]) -> Option<&'static str> {
    // The text component at a position, and the bytes after it.
    let text =
        |position| take_text((0..position).try_fold(key, |rest, _| Some(take_text(rest)?.1))?);
    Some(match space {
        Space::Cluster => match &*text(0)?.0 {
            "erasures" => "erasures",
            "audit_retention" => "audit_retention",
            "audit_floor" => "audit_floor",
            "restored_head" => "restored_head",
            "notifiers" => "notifier",
            "relocation" => "move",
            "successors" => "successors",
            "deletions" => "pending_deletions",
            "clock_jump" => "clock_jump",
            "purged_credentials" => "purged_credentials",
            "erased_documents" => "erased_document",
            "version_limit" => "version_limit",
            "restore_state" => "restore_state",
            "recovery_destinations" => "recovery_destinations",
            "bound_ids_from" => "bound_ids_from",
            "proxied_sinks_from" => "proxied_sinks_from",
            _ => return None,
        },
        Space::Peer => match text(2).map(|(marker, rest)| (marker, rest.is_empty()))? {
            (marker, true) if marker == "links" => "link_settings",
            (marker, _) => match &*marker {
                "links" => "link_report",
                "predecessors" => "former_keys",
                "successor" => "current_key",
                "policies" => "collection_policies",
                "requests" => "document_requests",
                "totals" => "document_totals",
                "settings" => "formation_settings",
                "presence-settings" => "presence_settings",
                "presence" => "device_presence",
                "presence-hours" => "contact_hour",
                "rotation" => "rotation",
                "renewal-grace" => "renewal_grace",
                "purged" => "purged_key",
                "uptime" => "uptime",
                "unconfirmed" => "unconfirmed_key",
                _ => return None,
            },
        },
        Space::Genesis => match text(1)?.0.split_once('/')?.1 {
            "application-key" => "application_key",
            "previous-genesis" => "previous_genesis",
            _ => return None,
        },
        Space::ForwardingCredentials if text(1)?.0.starts_with("notifier/") => "notifier_secret",
        Space::SinkHistory => match &*text(2)?.0 {
            "coverage" => "sink_coverage",
            "discarded" => "discarded_event",
            "decoding" => "sink_decoding",
            "sinks" => "deleted_sink",
            _ => return None,
        },
        Space::EventIndex if text(1)?.0.is_empty() => match &*text(2)?.0 {
            "formations" => "deleted_formation",
            "leftovers" => "leftover_document",
            "sinks" => "deleted_sink",
            _ => return None,
        },
        Space::ChangeIndex if text(2)?.0.is_empty() => "deletion",
        Space::DocumentCheckpoint if text(2)?.0.is_empty() => "past_version",
        Space::DirectoryIndex => match text(1)?.1.first()? {
            7 => "directory_trust",
            8 => "former_group",
            9 => "deactivation",
            _ => return None,
        },
        _ => return None,
    })
}
