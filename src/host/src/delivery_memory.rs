//! How delivery shares the node's memory budget, which the observer keeps (ADR 0047).

use std::pin::Pin;

/// Memory that counts against the budget until this is dropped.
pub trait Charged: Send + Sync {
    /// Changes the bytes that are counted.
    fn set(&mut self, bytes: usize);
}

/// A turn to read and encode large events, which ends when this is dropped.
pub type Turn = Option<tokio::sync::OwnedSemaphorePermit>;

/// The sinks' part of the budget.
pub trait DeliveryMemory: Send + Sync {
    /// Counts encoded events.
    fn charge(&self, bytes: usize) -> Box<dyn Charged>;

    /// Whether a sink may keep more events than delivery requires, in order to write larger objects.
    fn has_spare(&self) -> bool;

    /// Waits until there is room for large events. Hold the turn until they are charged.
    fn admit(&self) -> Pin<Box<dyn Future<Output = Turn> + Send + '_>>;
}
