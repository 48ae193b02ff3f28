//! The JSON Schemas (draft 2020-12) of everything that sinks send.
//!
//! The schemas have no `$id`, so their relative references resolve against the URL or directory that they are
//! read from.

/// The file name and text of each schema.
pub const ALL: &[(&str, &str)] = &[
    ("audit-event.json", include_str!("../schemas/audit-event.json")),
    ("cloudevent.json", include_str!("../schemas/cloudevent.json")),
    ("debezium-event.json", include_str!("../schemas/debezium-event.json")),
    ("patches-event.json", include_str!("../schemas/patches-event.json")),
    ("presence-event.json", include_str!("../schemas/presence-event.json")),
    ("state-event.json", include_str!("../schemas/state-event.json")),
];
