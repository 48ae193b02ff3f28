//! The partitioned layout, which query engines read as a table: one compressed object per batch, collection and day.
//!
//! ```text
//!  collection=units/date=2027-01-15/00000000000000004006-9f3c1a7be2d04c55.ndjson.gz
//!                                   the first sequence   a digest of the content
//! ```
//!
//! Objects are written whole and never change. A retry writes the same name, and no writer can replace other content.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest, Sha256};
use time::OffsetDateTime;

use crate::sinks::event_log::fingerprint;
use crate::sinks::{Delivery, DeliveryLimits, Destination, Failure, Receipt};

/// The suffix of every object.
pub(super) const SUFFIX: &str = ".ndjson.gz";
/// How long events accumulate, unless the sink has `rotate_ms`.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of concurrent writes.
const WRITES_MAX: usize = 8;
/// Maximum size of an escaped collection in a folder's name. A longer one is cut, and ends with a digest.
const COLLECTION_BYTES_MAX: usize = 200;
/// The characters that Hive-style paths escape here.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// A place that stores objects.
pub(super) trait Store: Send + Sync {
    /// Stores an object durably under a relative path, completely or not at all.
    fn put(
        &self,
        path: String,
        content: Vec<u8>,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// Writes batches to a store.
pub(super) struct Partitions<S> {
    store: S,
    interval: Duration,
}

impl<S> Partitions<S> {
    pub(super) fn new(store: S, interval_ms: Option<u64>) -> Self {
        Self { store, interval: interval_ms.map_or(DEFAULT_INTERVAL, Duration::from_millis) }
    }
}

impl<S: Store> Destination for Partitions<S> {
    fn limits(&self) -> DeliveryLimits {
        DeliveryLimits {
            lanes: 1,
            attempts_max: 1,
            batch_events: super::BATCH_EVENTS_MAX,
            batch_bytes: super::BATCH_BYTES_MAX,
        }
    }

    fn linger(&self) -> Duration {
        self.interval
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        let events = batch.to_vec();
        Box::pin(async move {
            let objects = tokio::task::spawn_blocking(move || objects(&events)).await;
            let objects = objects.map_err(io::Error::other).and_then(|objects| objects);
            let objects = objects
                .map_err(|error| Failure::down(format!("could not compress events: {error}")))?;
            let last = objects.last().map(|(path, _)| format!("stored {path}")).unwrap_or_default();
            let writes = stream::iter(objects).map(|(path, content)| self.store.put(path, content));
            writes.buffer_unordered(WRITES_MAX).try_collect::<()>().await?;
            Ok(Receipt::new(0, last))
        })
    }
}

/// Returns the paths and contents of a batch's objects.
fn objects(batch: &[Delivery]) -> io::Result<Vec<(String, Vec<u8>)>> {
    let mut folders = BTreeMap::<String, (u64, Vec<u8>)>::new();
    for event in batch {
        let (_, lines) = folders.entry(folder(event)).or_insert((event.sequence, Vec::new()));
        lines.extend_from_slice(&event.body);
        lines.push(b'\n');
    }
    let object = |(folder, (first, lines)): (String, (u64, Vec<u8>))| {
        let digest = hex::encode(&Sha256::digest(&lines)[..8]);
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&lines)?;
        Ok((format!("{folder}/{first:020}-{digest}{SUFFIX}"), encoder.finish()?))
    };
    folders.into_iter().map(object).collect()
}

fn folder(event: &Delivery) -> String {
    let name = event.document.collection();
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
    let time = OffsetDateTime::from_unix_timestamp((event.observed_at / 1000).cast_signed());
    format!("collection={collection}/date={}", time.unwrap_or(OffsetDateTime::UNIX_EPOCH).date())
}
