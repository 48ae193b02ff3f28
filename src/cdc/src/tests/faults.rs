//! Destinations that inject failures.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::MemoryJournal;
use crate::sinks::{Delivery, DeliveryLimits, Destination, Failure, FailureClass, Receipt};

/// Fails some attempts before and some after the real destination receives them, and records in the journal
/// which events were actually acknowledged.
pub(crate) struct Flaky {
    pub(crate) inner: Arc<dyn Destination>,
    pub(crate) journal: Arc<MemoryJournal>,
    pub(crate) random: Mutex<Rng>,
    /// Percentage of attempts that fail before delivery. The same percentage fails after delivery.
    pub(crate) failure_percent: u64,
    /// The events that have failed. Their further failures are outages, so that none becomes a dead letter by chance.
    pub(crate) failed: Mutex<BTreeSet<u64>>,
}

impl Destination for Flaky {
    fn limits(&self) -> DeliveryLimits {
        // Small batches, so that there are many attempts to fail.
        let limits = self.inner.limits();
        DeliveryLimits { batch_events: limits.batch_events.min(9), ..limits }
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        let (roll, mut class) = {
            let mut random = self.random.lock().unwrap();
            let classes = [FailureClass::Transient, FailureClass::Rejected, FailureClass::Down];
            (random.u64(..100), classes[random.usize(..classes.len())])
        };
        if roll < 2 * self.failure_percent {
            let mut failed = self.failed.lock().unwrap();
            if batch.iter().filter(|one| !failed.insert(one.sequence)).count() > 0 {
                class = FailureClass::Down;
            }
        }
        Box::pin(async move {
            if roll < self.failure_percent {
                return Err(Failure::new(class, "injected before"));
            }
            let receipt = self.inner.deliver(batch).await?;
            if roll < 2 * self.failure_percent {
                return Err(Failure::new(class, "injected after"));
            }
            self.journal.acknowledged(batch.iter().map(|delivery| delivery.sequence));
            Ok(receipt)
        })
    }
}

/// Rejects one document's events while `is_rejecting` is set, and passes all other batches to the real destination.
pub(crate) struct Rejecting {
    pub(crate) inner: Arc<dyn Destination>,
    pub(crate) document: String,
    pub(crate) is_rejecting: Arc<AtomicBool>,
}

impl Destination for Rejecting {
    fn limits(&self) -> DeliveryLimits {
        self.inner.limits()
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async move {
            let is_bad = batch.iter().any(|one| one.document.as_str() == self.document);
            if is_bad && self.is_rejecting.load(Ordering::SeqCst) {
                return Err(Failure::new(FailureClass::Rejected, "no such unit"));
            }
            self.inner.deliver(batch).await
        })
    }
}

/// Responds to the first attempt with 429 and `Retry-After`, and passes the others to the real destination.
pub(crate) struct Limited {
    pub(crate) inner: Arc<dyn Destination>,
    pub(crate) delay: Duration,
    pub(crate) attempts: Mutex<Vec<Instant>>,
}

impl Destination for Limited {
    fn limits(&self) -> DeliveryLimits {
        self.inner.limits()
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        let mut attempts = self.attempts.lock().unwrap();
        attempts.push(Instant::now());
        if attempts.len() > 1 {
            return self.inner.deliver(batch);
        }
        let status = Some(429);
        let retry_after = Some(self.delay);
        Box::pin(async move {
            Err(Failure {
                status,
                retry_after,
                is_rate_limit: true,
                ..Failure::new(FailureClass::Transient, "429")
            })
        })
    }
}

type Script =
    Box<dyn Fn(&Delivery, usize) -> BoxFuture<'static, Result<(), Failure>> + Send + Sync>;

/// Responds according to a script, and records what it receives.
pub(crate) struct Scripted {
    limits: DeliveryLimits,
    /// Called with the delivery and the number of previous attempts for it.
    script: Script,
    tries: Mutex<BTreeMap<u64, usize>>,
    /// The sequence and start time of every attempt.
    pub(crate) attempts: Mutex<Vec<(u64, Instant)>>,
    /// The acknowledged sequences, in order of acknowledgment.
    pub(crate) delivered: Mutex<Vec<u64>>,
    pub(crate) running: Mutex<(usize, usize)>,
}

impl Scripted {
    pub(crate) fn new(
        script: impl Fn(&Delivery, usize) -> BoxFuture<'static, Result<(), Failure>>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        Self {
            limits: DeliveryLimits {
                lanes: 1024,
                attempts_max: 64,
                batch_events: 1,
                batch_bytes: 1 << 20,
                writes_objects: false,
            },
            script: Box::new(script),
            tries: Mutex::default(),
            attempts: Mutex::default(),
            delivered: Mutex::default(),
            running: Mutex::default(),
        }
    }
}

impl Destination for Scripted {
    fn limits(&self) -> DeliveryLimits {
        self.limits
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async move {
            let delivery = &batch[0];
            let before = {
                let mut tries = self.tries.lock().unwrap();
                let count = tries.entry(delivery.sequence).or_default();
                *count += 1;
                *count - 1
            };
            self.attempts.lock().unwrap().push((delivery.sequence, Instant::now()));
            {
                let (now, peak) = &mut *self.running.lock().unwrap();
                *now += 1;
                *peak = (*peak).max(*now);
            }
            let result = (self.script)(delivery, before).await;
            self.running.lock().unwrap().0 -= 1;
            result?;
            self.delivered.lock().unwrap().push(delivery.sequence);
            Ok(Receipt::default())
        })
    }
}
