//! The clients' requests and responses, with their timing.

use std::collections::BTreeMap;

use peat_gateway_state::ids::Epoch;

/// An operation's number.
pub(super) type Number = u64;

/// A client request.
#[derive(Clone, Debug)]
pub(super) enum ClientRequest {
    /// Sets a register to a value that no other write uses.
    Write {
        register: usize,
        value: String,
        /// Whether the client retries with the same idempotency key while the outcome is unknown.
        retries: bool,
    },
    /// Reads all registers linearizably.
    Read,
    /// Reads the node's local state once the node has applied `min_index`.
    ReadStale { min_index: u64 },
}

/// The response that a client received. The reasons are only printed in the trace.
#[expect(dead_code, reason = "the trace prints all of it")]
#[derive(Clone, Debug)]
pub(super) enum ClientResponse {
    /// The write was committed at `index`, and later reads may require `applied_index`.
    Written { index: u64, applied_index: u64 },
    /// The state machine rejected the write, so it had no effect.
    Rejected(String),
    /// The request failed and definitely had no effect.
    NoEffect(String),
    /// The request may have had an effect.
    Unknown(String),
    /// The registers at an applied index.
    Registers { applied: u64, values: Vec<Option<String>> },
    /// The read failed, for this reason.
    ReadFailed(String),
}

/// An operation, as the client sees it.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) host_index: usize,
    pub(super) request: ClientRequest,
    /// The highest index that any client had seen when this operation began.
    pub(super) seen_index_before: u64,
    pub(super) response: Option<ClientResponse>,
}

/// A committed leader task command, with the response that its worker received.
#[derive(Clone, Debug)]
pub(super) struct LeaderWork {
    pub(super) host_index: usize,
    pub(super) epoch: Epoch,
    pub(super) index: u64,
    /// Whether the state machine accepted the command.
    pub(super) accepted: bool,
}

/// Everything that clients and workers know.
#[derive(Default)]
pub(super) struct History {
    pub(super) operations: BTreeMap<Number, Operation>,
    /// Operations that completed since the last observation.
    pub(super) completed: Vec<Number>,
    pub(super) leader_work: Vec<LeaderWork>,
    /// The highest index that any client has seen.
    pub(super) seen_index: u64,
    next: Number,
}

impl History {
    pub(super) fn begin(&mut self, host_index: usize, request: ClientRequest) -> Number {
        let number = self.next;
        self.next += 1;
        let operation =
            Operation { host_index, request, seen_index_before: self.seen_index, response: None };
        self.operations.insert(number, operation);
        number
    }

    pub(super) fn end(&mut self, number: Number, response: ClientResponse) {
        match (&response, &self.operations[&number].request) {
            (ClientResponse::Written { index, applied_index }, _) => {
                self.seen_index = self.seen_index.max(*index).max(*applied_index);
            }
            // A stale read proves nothing about the newest index.
            (ClientResponse::Registers { applied, .. }, ClientRequest::Read) => {
                self.seen_index = self.seen_index.max(*applied)
            }
            _ => {}
        }
        self.operations.entry(number).and_modify(|operation| operation.response = Some(response));
        self.completed.push(number);
    }
}
