//! The context that every use case takes, and the results that it returns.

use peat_gateway_cluster::Consistency;
use peat_gateway_state::Actor;
use peat_gateway_state::command::Idempotency;

use crate::service::Caller;

/// The context of a request: its caller, ID, idempotency key and consistency.
#[derive(Clone, Debug)]
pub struct Call {
    /// The authenticated caller, with its grants.
    pub caller: Caller,
    /// The client's address, without the port.
    pub source: String,
    /// The request ID, for logs and the audit log.
    pub request_id: String,
    /// For writes: identifies a retry of the same request.
    pub idempotency: Option<Idempotency>,
    /// For writes: the caller's reason for the change, recorded in the audit log.
    pub reason: Option<String>,
    /// For reads: the required consistency. Writes use only `min_index`.
    pub consistency: Consistency,
}

impl Call {
    /// Returns the caller as recorded in the audit log.
    pub fn actor(&self) -> Actor {
        Actor {
            principal: self.caller.name().to_owned(),
            source: self.source.clone(),
            request_id: self.request_id.clone(),
            method: self.caller.method().map(str::to_owned),
        }
    }
}

/// A result and its log index. A later read that requires this index observes the request's effects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply<T> {
    /// The result of the operation.
    pub value: T,
    /// A log index at which the state contains the value.
    pub index: u64,
}

impl<T> Reply<T> {
    /// Maps the value and keeps the index.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Reply<U> {
        Reply { value: convert(self.value), index: self.index }
    }
}

/// One page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The page's items, in the listing's order.
    pub items: Vec<T>,
    /// Whether another page follows.
    pub more: bool,
}

impl<T> Page<T> {
    /// Builds a page from up to `limit + 1` items. The extra item shows that another page follows.
    pub fn cut(mut items: Vec<T>, limit: usize) -> Self {
        let more = items.len() > limit;
        items.truncate(limit);
        Self { items, more }
    }
}
