//! Simulated clients: writes of unique values, linearizable reads and stale reads.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use peat_gateway_state::command::{Idempotency, QuotaChanges, UpdateOrganization};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::{Command, Envelope, Outcome, query};

use super::history::{ClientRequest, ClientResponse, History, Number};
use super::host::Shared;
use super::names::{actor, register};
use crate::error::ProposeError;
use crate::handle::{Consistency, Handle, View};

/// How long a client waits for one response.
const TIMEOUT: Duration = Duration::from_millis(2_500);
/// Maximum number of attempts for a request whose outcome is unknown.
const TRIES: u32 = 3;

fn write(register_number: usize, value: &str, retries: bool) -> Envelope {
    let command = Command::UpdateOrganization(UpdateOrganization {
        org_id: register(register_number),
        expected_revision: None,
        display_name: Some(value.to_owned()),
        quotas: QuotaChanges::default(),
    });
    let idempotency =
        retries.then(|| Idempotency { key: value.to_owned(), request_digest: Hash32([7; 32]) });
    Envelope::new(actor(), command).with_idempotency(idempotency)
}

/// Reads the first `count` registers from a view.
pub(super) fn registers(view: &View, count: usize) -> Vec<Option<String>> {
    let name = |number| {
        let found = query::organization(view, &register(number)).expect("a view can be read");
        found.map(|organization| organization.display_name)
    };
    (0..count).map(name).collect()
}

/// Starts an operation on a host. The operation fails immediately if no node is running there.
pub(super) fn begin(
    host: &Shared,
    registers_count: usize,
    request: ClientRequest,
    history: &Rc<RefCell<History>>,
) -> Number {
    let host_index = host.borrow().host_index;
    let number = history.borrow_mut().begin(host_index, request.clone());
    let host = host.borrow();
    let Some(running) = &host.running else {
        history.borrow_mut().end(number, ClientResponse::NoEffect("no node is running".to_owned()));
        return number;
    };
    let handle = running.handle.clone();
    let history = history.clone();
    host.run(async move {
        let response = send_request(&handle, registers_count, request).await;
        history.borrow_mut().end(number, response);
    });
    number
}

async fn send_request(
    handle: &Handle,
    registers_count: usize,
    request: ClientRequest,
) -> ClientResponse {
    let consistency = match request {
        ClientRequest::Write { register, value, retries } => {
            return propose(handle, &write(register, &value, retries), retries).await;
        }
        ClientRequest::Read => Consistency::default(),
        ClientRequest::ReadStale { min_index } => {
            Consistency { stale: true, max_staleness: None, min_index }
        }
    };
    match handle.read(consistency, TIMEOUT).await {
        Ok(view) => ClientResponse::Registers {
            applied: view.applied_index(),
            values: registers(&view, registers_count),
        },
        Err(error) => ClientResponse::ReadFailed(error.to_string()),
    }
}

async fn propose(handle: &Handle, envelope: &Envelope, retries: bool) -> ClientResponse {
    let mut unknown = None;
    for _ in 0..if retries { TRIES } else { 1 } {
        match handle.propose(envelope, TIMEOUT).await {
            Ok(committed) => {
                return match committed.outcome {
                    Outcome::Rejected(rejection) => ClientResponse::Rejected(rejection.code),
                    _ => ClientResponse::Written {
                        index: committed.index,
                        applied_index: committed.applied_index,
                    },
                };
            }
            Err(ProposeError::Unknown(reason)) => unknown = Some(reason),
            Err(error) if unknown.is_none() => return ClientResponse::NoEffect(error.to_string()),
            Err(_) => {}
        }
    }
    ClientResponse::Unknown(unknown.unwrap_or_default())
}
