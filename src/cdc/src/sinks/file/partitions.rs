//! The partitioned layout, which query engines read as a table: one compressed object per batch, collection and day.
//!
//! ```text
//!  collection=units/date=2027-01-15/00000000000000004006-9f3c1a7be2d04c55.ndjson.gz
//!                                   the first sequence   a digest of the content
//! ```
//!
//! Partitioned by date, the first folder is left out. Objects are written whole and never change. A retry writes the same name, and no writer can replace other content.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, Write};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use peat_gateway_api_types::{FileSink, Partitioning};
use peat_gateway_crypto::sha256;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use time::OffsetDateTime;

use crate::sinks::event_log::fingerprint;
use crate::sinks::{Delivery, DeliveryLimits, Destination, Failure, Receipt};

/// The suffix of every object.
pub(in crate::sinks) const SUFFIX: &str = ".ndjson.gz";
/// How long events accumulate, unless the sink has `rotate_ms`.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);
/// How many bytes of events accumulate before compression, unless the sink has `rotate_bytes`.
const DEFAULT_BYTES: u64 = 64 << 20;
/// Maximum number of collections with a lane of their own.
const LANES: usize = 1024;
/// Maximum number of concurrent batches, and of concurrent writes for one batch.
const WRITES_MAX: usize = 8;
/// Maximum number of stored objects that are remembered for retries. Beyond it, they are written again.
const REMEMBERED_MAX: usize = 10_000;
/// Maximum size of an escaped collection in a folder's name. A longer one is cut, and ends with a digest.
const COLLECTION_BYTES_MAX: usize = 200;
/// The characters that Hive-style paths escape here.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// A place that stores objects.
pub(in crate::sinks) trait Store: Send + Sync {
    /// Stores an object durably under a relative path, completely or not at all.
    fn put(
        &self,
        path: String,
        content: Vec<u8>,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// Writes batches to a store.
pub(in crate::sinks) struct Partitions<S> {
    store: S,
    interval: Duration,
    bytes: usize,
    by_collection: bool,
    /// The objects that were stored although their batch failed.
    stored: Mutex<HashSet<String>>,
}

impl<S: Store> Partitions<S> {
    pub(in crate::sinks) fn new(store: S, sink: &FileSink, by: Option<Partitioning>) -> Self {
        Self {
            store,
            interval: sink.rotate_ms.map_or(DEFAULT_INTERVAL, Duration::from_millis),
            bytes: sink.rotate_bytes.unwrap_or(DEFAULT_BYTES) as usize,
            by_collection: by != Some(Partitioning::Date),
            stored: Mutex::default(),
        }
    }

    /// Writes the objects that an earlier attempt hasn't.
    async fn write(&self, objects: Vec<(String, Vec<u8>)>) -> Result<(), Failure> {
        let writes = stream::iter(objects).map(|(path, content)| async move {
            let is_stored = self.stored().remove(&path);
            let result =
                if is_stored { Ok(()) } else { self.store.put(path.clone(), content).await };
            result.map(|()| path)
        });
        let results: Vec<_> = writes.buffer_unordered(WRITES_MAX).collect().await;
        let Some(failure) = results.iter().find_map(|result| result.clone().err()) else {
            return Ok(());
        };
        let mut stored = self.stored();
        if stored.len() >= REMEMBERED_MAX {
            stored.clear();
        }
        stored.extend(results.into_iter().flatten());
        Err(failure)
    }

    fn stored(&self) -> MutexGuard<'_, HashSet<String>> {
        self.stored.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Store> Destination for Partitions<S> {
    fn limits(&self) -> DeliveryLimits {
        DeliveryLimits {
            lanes: if self.by_collection { LANES } else { 1 },
            attempts_max: WRITES_MAX,
            batch_events: usize::MAX,
            batch_bytes: self.bytes,
            writes_objects: true,
        }
    }

    fn linger(&self) -> Duration {
        self.interval
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        let events = batch.to_vec();
        let by_collection = self.by_collection;
        Box::pin(async move {
            let objects =
                tokio::task::spawn_blocking(move || objects(&events, by_collection)).await;
            let objects = objects.map_err(io::Error::other).and_then(|objects| objects);
            let objects = objects
                .map_err(|error| Failure::down(format!("could not compress events: {error}")))?;
            let last = objects.last().map(|(path, _)| format!("stored {path}")).unwrap_or_default();
            self.write(objects).await?;
            Ok(Receipt::new(0, last))
        })
    }
}

/// Returns the paths and contents of a batch's objects.
fn objects(batch: &[Delivery], by_collection: bool) -> io::Result<Vec<(String, Vec<u8>)>> {
    let mut folders = BTreeMap::<(Option<&str>, u64), Vec<&Delivery>>::new();
    for event in batch {
        let collection = by_collection.then(|| event.document.collection());
        folders.entry((collection, event.observed_at / 86_400_000)).or_default().push(event);
    }
    let object = |((collection, _), events): ((Option<&str>, u64), Vec<&Delivery>)| {
        let mut digest = sha256::Hasher::new();
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        for part in events.iter().flat_map(|event| [&event.body[..], b"\n"]) {
            digest.update(part);
            encoder.write_all(part)?;
        }
        let first = events[0];
        let digest = hex::encode(&digest.finish()[..8]);
        let time = OffsetDateTime::from_unix_timestamp((first.observed_at / 1000).cast_signed());
        let folder = collection.map(folder).unwrap_or_default();
        let date = time.unwrap_or(OffsetDateTime::UNIX_EPOCH).date();
        Ok((
            format!("{folder}date={date}/{:020}-{digest}{SUFFIX}", first.sequence),
            encoder.finish()?,
        ))
    };
    folders.into_iter().map(object).collect()
}

/// Whether an object has such a name.
pub(in crate::sinks) fn is_object_name(name: &str) -> bool {
    let parts = name.strip_suffix(SUFFIX).and_then(|stem| stem.split_once('-'));
    parts.is_some_and(|(sequence, digest)| {
        sequence.len() == 20 && sequence.parse::<u64>().is_ok() && is_hex_id(digest)
    })
}

/// Whether a text is 64 bits in hex.
pub(in crate::sinks) fn is_hex_id(text: &str) -> bool {
    text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Whether a folder of the layout has such a name.
pub(in crate::sinks) fn is_partition(name: &str) -> bool {
    name.starts_with("collection=") || name.starts_with("date=")
}

/// Returns the folder of a collection, with its slash.
fn folder(name: &str) -> String {
    let escape = |text: &str| utf8_percent_encode(text, ESCAPED).to_string();
    let collection = match escape(name) {
        escaped if escaped.is_empty() => "__HIVE_DEFAULT_PARTITION__".to_owned(),
        escaped if escaped.len() <= COLLECTION_BYTES_MAX => escaped,
        // An escape takes three bytes per byte.
        _ => format!(
            "{}-{}",
            escape(name.split_at(name.floor_char_boundary(COLLECTION_BYTES_MAX / 4)).0),
            fingerprint(name)
        ),
    };
    format!("collection={collection}/")
}
