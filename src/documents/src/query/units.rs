//! Finds the documents that describe devices, and summarizes them.
//!
//! The protocol doesn't identify a document's writer, and its sender may be a relay. So a document belongs to the device
//! that its key names: `COLLECTION:DEVICE` or `COLLECTION:…/DEVICE`, either with an optional `/position`.

use std::collections::BTreeMap;
use std::time::Instant;

use peat_gateway_api_types::{DevicePresenceView, DeviceTimeView, DeviceUnit, GeoPosition};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::Document;
use peat_gateway_state::{ReadError, query};
use serde_json::Value;

use super::{Source, position};
use crate::timing;

/// The number of head records that are read at a time.
const HEADS_PER_READ: usize = 256;
/// The fields that name a unit, in order of preference.
const CALLSIGN_FIELDS: [&str; 2] = ["callsign", "name"];
/// Maximum number of values per unit. Those nearest to the top of a document come first.
const VALUES_MAX: usize = 24;
/// Maximum depth of a value in its document.
const DEPTH_MAX: usize = 3;
/// Maximum size of a text or a path in bytes. A value with a longer one is left out.
const TEXT_BYTES_MAX: usize = 100;
/// Maximum number of document keys per unit. Further documents still compete for the position.
const DOCUMENTS_MAX: usize = 20;

/// A search for the documents of some devices. All of its steps must read the same view.
pub struct UnitScan {
    /// Each device's index, by its node ID and by its endpoint ID.
    indexes: BTreeMap<String, usize>,
    found: Vec<Found>,
    /// The last document that was examined.
    examined: Option<DocumentKey>,
}

/// One device's documents.
#[derive(Default)]
struct Found {
    heartbeat: Option<Report>,
    /// The newest document with a position, besides the heartbeat.
    located: Option<Report>,
    keys: Vec<String>,
}

/// The summary of one document.
struct Report {
    key: String,
    modified: u64,
    device_time: Option<DeviceTimeView>,
    position: Option<GeoPosition>,
    callsign: Option<String>,
    values: BTreeMap<String, Value>,
}

impl UnitScan {
    /// Starts a search.
    pub fn new(devices: &[DevicePresenceView]) -> Self {
        let mut indexes = BTreeMap::new();
        for (index, device) in devices.iter().enumerate() {
            indexes.extend(device.known_ids.iter().map(|id| (id.clone(), index)));
        }
        let found = devices.iter().map(|_| Found::default()).collect();
        Self { indexes, found, examined: None }
    }

    /// Examines at least one document, and further ones until the deadline. Returns whether the search is done.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn step(&mut self, source: &mut Source<'_>, deadline: Instant) -> Result<bool, ReadError> {
        let (org, app) = source.formation;
        let heartbeats = query::presence_settings(source.reader, org, app)?.heartbeat_collection;
        loop {
            let mut heads = Vec::with_capacity(HEADS_PER_READ);
            let after = self.examined.as_ref();
            query::scan_documents(source.reader, (org, app), "", after, &mut |key, head| {
                heads.push((key, head));
                heads.len() < HEADS_PER_READ
            })?;
            if heads.is_empty() {
                return Ok(true);
            }
            for (key, head) in heads {
                self.examine(source, heartbeats.as_deref(), &key, &head)?;
                self.examined = Some(key);
                if Instant::now() >= deadline {
                    return Ok(false);
                }
            }
        }
    }

    /// Returns the unit of each device, in the order in which the devices were given.
    pub fn into_units(self) -> impl Iterator<Item = Option<DeviceUnit>> {
        self.found.into_iter().map(Found::into_unit)
    }

    fn examine(
        &mut self,
        source: &mut Source<'_>,
        heartbeats: Option<&str>,
        key: &DocumentKey,
        head: &Document,
    ) -> Result<(), ReadError> {
        let id = key.as_str().split_once(':').map(|(_, id)| id);
        let by_id = id.and_then(|id| self.indexes.get(id));
        let index = by_id.or_else(|| self.indexes.get(device_id(key.as_str())));
        let Some(found) = index.and_then(|index| self.found.get_mut(*index)) else { return Ok(()) };
        let Some(version) = source.version(key, head)? else { return Ok(()) };
        let Some(Ok(content)) = version.json.as_deref().map(serde_json::from_str::<Value>) else {
            return Ok(());
        };
        let position = position::find(&content, source.policies.of(key));
        let slot = if by_id.is_some() && heartbeats == Some(key.collection()) {
            &mut found.heartbeat
        } else if position.is_some() {
            &mut found.located
        } else {
            return Ok(());
        };
        if slot.as_ref().is_none_or(|known| known.modified < head.last_modified) {
            *slot = Some(Report {
                key: key.to_string(),
                modified: head.last_modified,
                device_time: timing::device_time(&source.policies, key, &version),
                position,
                callsign: callsign(&content),
                values: values(&content),
            });
        }
        if found.keys.len() < DOCUMENTS_MAX {
            found.keys.push(key.to_string());
        }
        Ok(())
    }
}

impl Found {
    fn into_unit(self) -> Option<DeviceUnit> {
        let (main, other) = match (self.heartbeat, self.located) {
            (Some(heartbeat), Some(located)) if heartbeat.position.is_none() => {
                (located, Some(heartbeat))
            }
            (Some(heartbeat), _) => (heartbeat, None),
            (None, located) => (located?, None),
        };
        let mut unit = DeviceUnit::default();
        unit.callsign = main.callsign;
        unit.position = main.position;
        unit.doc_id = main.key;
        unit.last_modified = main.modified;
        unit.device_time = main.device_time;
        unit.values = main.values;
        unit.documents = self.keys;
        if let Some(heartbeat) = other {
            unit.callsign = unit.callsign.or(heartbeat.callsign);
            for (path, value) in heartbeat.values {
                let is_taken = if unit.values.contains_key(&path) {
                    heartbeat.modified > main.modified
                } else {
                    unit.values.len() < VALUES_MAX
                };
                if is_taken {
                    unit.values.insert(path, value);
                }
            }
        }
        Some(unit)
    }
}

/// Returns the last part of a document's key, which is a device's ID if the document describes one.
pub fn device_id(key: &str) -> &str {
    let path = key.strip_suffix("/position").unwrap_or(key);
    path.rsplit_once([':', '/']).map_or(path, |(_, last)| last)
}

fn callsign(content: &Value) -> Option<String> {
    let mut names = CALLSIGN_FIELDS.iter().filter_map(|field| content.get(field)?.as_str());
    names.find(|name| !name.trim().is_empty() && name.len() <= TEXT_BYTES_MAX).map(str::to_owned)
}

/// Collects a document's short values, level by level.
fn values(content: &Value) -> BTreeMap<String, Value> {
    let mut values = BTreeMap::new();
    let mut level = Vec::from_iter(content.as_object().map(|members| (String::new(), members)));
    for _ in 0..DEPTH_MAX {
        for (prefix, members) in std::mem::take(&mut level) {
            for (name, value) in members {
                if values.len() == VALUES_MAX {
                    return values;
                }
                let path = format!("{prefix}{name}");
                match value {
                    _ if path.len() > TEXT_BYTES_MAX => {}
                    Value::Object(inner) => level.push((format!("{path}."), inner)),
                    Value::String(text) if text.len() > TEXT_BYTES_MAX => {}
                    Value::Null | Value::Array(_) => {}
                    Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                        values.insert(path, value.clone());
                    }
                }
            }
        }
    }
    values
}
