//! Encodes events in the binary format of `COPY`, with the values that the `INSERT` in [`super::events`] would store.
//!
//! The library's writer would pass every 4 KiB to another task, which costs more than the encoding.

use std::borrow::Cow;

use bytes::{BufMut, Bytes};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::locations::Fields;
use super::text::Charset;
use crate::sinks::Delivery;

/// The signature, no flags and no extension.
const HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// Stands for the length of a null, and for the number of columns after the last row.
const ABSENT: i8 = -1;
/// Precedes the text of a `jsonb` value.
const JSONB_VERSION: u8 = 1;
/// 2000-01-01 in Unix ms, from which timestamps count microseconds.
const EPOCH_MS: i64 = 946_684_800_000;

/// An event's JSON object. A field that is `null` reads as `None`, as it does in `jsonb_to_recordset`.
#[derive(Deserialize)]
struct Body<'b> {
    sequence: i64,
    event_id: &'b str,
    org_id: &'b str,
    app_id: &'b str,
    document_sequence: i64,
    kind: &'b str,
    change_hash: &'b str,
    #[serde(borrow)]
    actor_id: Cow<'b, str>,
    timestamp_ms: u64,
    received_from: Option<String>,
    diverged: Option<bool>,
    op: Option<&'b str>,
    #[serde(borrow)]
    patches: Option<&'b RawValue>,
    #[serde(borrow)]
    versions: Option<&'b RawValue>,
    #[serde(borrow)]
    before: Option<&'b RawValue>,
    #[serde(borrow)]
    after: Option<&'b RawValue>,
}

/// Returns the data for these columns, or `None` if an event has a value that only the server can judge.
pub(super) fn encode(batch: &[Delivery], columns: &[&str], charset: &Charset) -> Option<Bytes> {
    let mut data = Data(Vec::with_capacity(batch.iter().map(|event| event.body.len()).sum()));
    data.0.put_slice(HEADER);
    for event in batch {
        let text = charset.json(str::from_utf8(&event.body).ok()?);
        let body: Body<'_> = serde_json::from_str(&text).ok()?;
        let key = charset.key(event.document.as_str());
        let location = Fields::new(&key, event.location);
        data.0.put_i16(columns.len().try_into().ok()?);
        for name in columns {
            data.column(name, &body, &key, &location)?;
        }
    }
    data.0.put_i16(ABSENT.into());
    Some(data.0.into())
}

struct Data(Vec<u8>);

impl Data {
    fn column(&mut self, name: &str, body: &Body<'_>, key: &str, location: &Fields) -> Option<()> {
        match name {
            "sequence" => self.value(Some(body.sequence.to_be_bytes())),
            "event_id" => self.value(Some(body.event_id)),
            "org_id" => self.value(Some(body.org_id)),
            "app_id" => self.value(Some(body.app_id)),
            "document_id" => self.value(Some(key)),
            "document_sequence" => self.value(Some(body.document_sequence.to_be_bytes())),
            "kind" => self.value(Some(body.kind)),
            "change_hash" => self.value(Some(body.change_hash)),
            "actor_id" => self.value(Some(&*body.actor_id)),
            "observed_at" => self.time(Some(body.timestamp_ms)),
            "patches" => self.json(body.patches),
            "received_from" => self.value(body.received_from.as_ref()),
            "diverged" => self.value(body.diverged.map(|diverged| [u8::from(diverged)])),
            "versions" => self.json(body.versions),
            "op" => self.value(body.op),
            "before" => self.json(body.before),
            "after" => self.json(body.after),
            "collection" => self.value(key.split(':').next()),
            "device_id" => self.value(Some(&location.device_id)),
            "latitude" => self.value(location.latitude.map(f64::to_be_bytes)),
            "longitude" => self.value(location.longitude.map(f64::to_be_bytes)),
            "device_time" => self.time(location.located_ms),
            _ => None,
        }
    }

    fn value(&mut self, value: Option<impl AsRef<[u8]>>) -> Option<()> {
        match value {
            Some(value) => {
                self.0.put_i32(value.as_ref().len().try_into().ok()?);
                self.0.put_slice(value.as_ref());
            }
            None => self.0.put_i32(ABSENT.into()),
        }
        Some(())
    }

    fn json(&mut self, value: Option<&RawValue>) -> Option<()> {
        let Some(text) = value.map(RawValue::get) else { return self.value(None::<&str>) };
        self.0.put_i32((text.len() + 1).try_into().ok()?);
        self.0.put_u8(JSONB_VERSION);
        self.0.put_slice(text.as_bytes());
        Some(())
    }

    fn time(&mut self, unix_ms: Option<u64>) -> Option<()> {
        let Some(unix_ms) = unix_ms else { return self.value(None::<&str>) };
        let microseconds = (i64::try_from(unix_ms).ok()? - EPOCH_MS).checked_mul(1000)?;
        self.value(Some(microseconds.to_be_bytes()))
    }
}
