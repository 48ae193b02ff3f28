//! Turns content that peat-node stores in an encoded form into JSON.
//!
//! | Stored | Decoded |
//! |---|---|
//! | `{"value": "ENC:v1:<base64>"}`: a 12-byte nonce, and AES-256-GCM without associated data | The plaintext |
//! | A `file_distributions` record, whose `metadata` and `node_statuses` are JSON in bytes | The same fields as objects |
//! | A message of the NATS bridge, whose `payload` is JSON in a string | The same fields, with `payload` as JSON |
//!
//! Numbers stay exactly as written, and whatever doesn't have the expected form stays as it is.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_crypto::aead;
use serde_json::value::RawValue;

use crate::{json, value_wrapper};

/// The size of an application key, in bytes.
pub const KEY_BYTES: usize = 32;
const ENCRYPTED_PREFIX: &str = "ENC:v1:";
const NONCE_BYTES: usize = 12;
const ATTACHMENTS: [&str; 2] = ["file_distributions", "file-distributions"];
const STATUSES: &str = "node_statuses";
const BRIDGE_KIND: &str = "peat.nats-bridge";

type Fields = BTreeMap<String, Box<RawValue>>;

/// The key with which a mesh's applications encrypt their documents: peat-node's `--encryption-key`.
pub struct ApplicationKey(aead::DecryptionKey);

/// Why an encrypted value can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecryptError {
    /// No key was given.
    #[error("the formation has no application key")]
    NoKey,
    /// Authentication failed.
    #[error(
        "the formation's application key is not the one that encrypted it, or the value is corrupt"
    )]
    WrongKey,
    /// Decryption succeeded.
    #[error("its plaintext is not a JSON object or array")]
    NotJson,
}

impl ApplicationKey {
    /// Returns `None` unless the key has [`KEY_BYTES`] bytes.
    #[must_use]
    pub fn new(key: &[u8]) -> Option<Self> {
        aead::DecryptionKey::new(key).map(Self)
    }

    fn open(&self, encoded: &str) -> Option<Vec<u8>> {
        let sealed = STANDARD.decode(encoded).ok()?;
        let (nonce, ciphertext) = sealed.split_first_chunk::<NONCE_BYTES>()?;
        self.0.decrypt(nonce, ciphertext)
    }
}

/// Returns the plaintext of an encrypted document as one line of JSON; `None` if the document isn't encrypted.
///
/// # Errors
/// See [`DecryptError`].
pub fn decrypt(
    content: &[u8],
    key: Option<&ApplicationKey>,
) -> Result<Option<String>, DecryptError> {
    let value = fields(content).and_then(|fields| text(fields.get(value_wrapper::KEY)?));
    let Some(encoded) = value.as_deref().and_then(|value| value.strip_prefix(ENCRYPTED_PREFIX))
    else {
        return Ok(None);
    };
    let plaintext = key.ok_or(DecryptError::NoKey)?.open(encoded).ok_or(DecryptError::WrongKey)?;
    json::text_in(&plaintext).map(Some).ok_or(DecryptError::NotJson)
}

/// Returns an attachment record or a bridged message with its inner JSON decoded; `None` for any other document.
#[must_use]
pub fn record(collection: &str, content: &[u8]) -> Option<String> {
    let unwrapped = value_wrapper::unwrap_content(content);
    let mut fields = fields(unwrapped.as_ref().map_or(content, String::as_bytes))?;
    if ATTACHMENTS.contains(&collection) {
        decode_attachment(&mut fields);
    } else if fields.get("kind").and_then(|kind| text(kind)).as_deref() == Some(BRIDGE_KIND) {
        let payload = parse(text(fields.get("payload")?)?.as_bytes())?;
        fields.insert("payload".to_owned(), payload);
    } else {
        return None;
    }
    serde_json::to_string(&fields).ok()
}

/// Gives a record of any release the current layout.
fn decode_attachment(record: &mut Fields) {
    let object = |value: &RawValue| fields(value.get().as_bytes());
    // Before peat-protocol rc.9, everything is in `data`. If that is the only field, it has already been unwrapped.
    let legacy = match record.get("data").and_then(|data| object(&of_bytes(data)?)) {
        Some(inner) => record.remove("data").and(Some(inner)),
        None => record.contains_key("distribution_id").then(|| std::mem::take(record)),
    };
    let mut statuses = Fields::new();
    if let Some(mut metadata) = legacy {
        statuses = metadata.remove(STATUSES).and_then(|all| object(&all)).unwrap_or_default();
        record.entry("metadata".to_owned()).or_insert_with(|| raw(&metadata));
    }
    if let Some(metadata) = record.get("metadata").and_then(|metadata| of_bytes(metadata)) {
        record.insert("metadata".to_owned(), metadata);
    }
    let Some(own) = record.get(STATUSES).map_or(Some(Fields::new()), |all| object(all)) else {
        return;
    };
    statuses.extend(
        own.into_iter().map(|(device, status)| (device, of_bytes(&status).unwrap_or(status))),
    );
    record.insert(STATUSES.to_owned(), raw(&statuses));
}

fn fields(content: &[u8]) -> Option<Fields> {
    serde_json::from_slice(content).ok()
}

fn text(value: &RawValue) -> Option<String> {
    serde_json::from_str(value.get()).ok()
}

/// Parses bytes, which a document's JSON shows in base64.
fn of_bytes(value: &RawValue) -> Option<Box<RawValue>> {
    parse(&STANDARD.decode(text(value)?).ok()?)
}

/// Parses any JSON value, and puts it on one line.
fn parse(text: &[u8]) -> Option<Box<RawValue>> {
    json::text_in(text)
        .map_or_else(|| serde_json::from_slice(text).ok(), |line| RawValue::from_string(line).ok())
}

fn raw(fields: &Fields) -> Box<RawValue> {
    serde_json::value::to_raw_value(fields).expect("strings and JSON always serialize")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Encrypted by Python's `cryptography` with the key 0, 1, … 31 and the nonce 0, 1, … 11.
    const ENCRYPTED: &str =
        r#"{"value":"ENC:v1:AAECAwQFBgcICQoLPCC6erHH+Du5ebm6gZSaWnSD5D7TOslkXNkbIU07"}"#;

    fn bytes(value: &Value) -> String {
        STANDARD.encode(value.to_string())
    }

    fn decoded(collection: &str, content: &Value) -> Option<Value> {
        record(collection, content.to_string().as_bytes())
            .map(|text| serde_json::from_str(&text).unwrap())
    }

    #[test]
    fn only_the_right_key_decrypts() {
        let key = |first: u8| ApplicationKey::new(&Vec::from_iter(first..first + 32));
        let read =
            |content: &str, key: Option<ApplicationKey>| decrypt(content.as_bytes(), key.as_ref());
        assert_eq!(read(ENCRYPTED, key(0)), Ok(Some(r#"{"lat":48.10}"#.to_owned())));
        assert_eq!(read(ENCRYPTED, key(1)), Err(DecryptError::WrongKey));
        assert_eq!(read(ENCRYPTED, None), Err(DecryptError::NoKey));
        for end in ENCRYPTED_PREFIX.len() + 10..ENCRYPTED.len() - 2 {
            assert_eq!(
                read(&format!("{}\"}}", ENCRYPTED.split_at(end).0), key(0)),
                Err(DecryptError::WrongKey)
            );
        }
        assert_eq!(read(r#"{"value":"plain"}"#, None), Ok(None));
    }

    #[test]
    fn attachment_records_of_every_release_get_one_layout() {
        let pending = json!({"status": "Pending"});
        let done = json!({"status": "Completed"});
        let metadata = json!({"distribution_id": "d", "blob_size": 7});
        let legacy =
            json!({"distribution_id": "d", "blob_size": 7, "node_statuses": {"a": pending}});
        let expected =
            |status: &Value| Some(json!({"metadata": metadata, "node_statuses": {"a": status}}));
        let read = |content: Value| decoded("file_distributions", &content);
        assert_eq!(
            read(json!({"metadata": bytes(&metadata), "node_statuses": {"a": bytes(&done)}})),
            expected(&done)
        );
        assert_eq!(
            read(json!({"data": bytes(&legacy), "node_statuses": {"a": bytes(&done)}})),
            expected(&done)
        );
        assert_eq!(read(legacy), expected(&pending));
        assert_eq!(
            read(json!({"metadata": "???"})),
            Some(json!({"metadata": "???", "node_statuses": {}}))
        );
    }

    #[test]
    fn only_a_bridged_payload_is_parsed() {
        let message =
            |payload: Value| json!({"kind": BRIDGE_KIND, "subject": "a.b", "payload": payload});
        assert_eq!(
            decoded("events", &message(json!("{\n\"n\": 1}"))),
            Some(message(json!({"n": 1})))
        );
        assert_eq!(
            decoded("events", &json!({"value": message(json!("7")).to_string()})),
            Some(message(json!(7)))
        );
        assert_eq!(decoded("events", &message(json!("{broken"))), None);
        assert_eq!(decoded("events", &json!({"kind": "other", "payload": "{}"})), None);
    }
}
