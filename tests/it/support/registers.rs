//! Clients that read and write registers on all nodes, and record a history of their operations.
//!
//! A register is an organization's display name. Several clients write unique values to the same
//! register through different nodes, and read through other nodes. [`history::check`] then
//! determines whether the history is linearizable.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use fastrand::Rng;
use reqwest::Method;
use serde_json::json;

use super::api::{Api, ApiResponse};
use super::cluster::Cluster;
use super::history::{self, Action, Operation, Totals};
use super::wait_for;

/// The number of registers that all clients share.
const REGISTERS: usize = 4;
/// Number of clients per node. Each client is pinned to its node, so that an unresponsive node blocks
/// only its own clients. All clients share the registers.
const CLIENTS_PER_NODE: usize = 3;
/// Average number of reads per write.
const READS_PER_WRITE: u64 = 2;
/// Pause between a client's operations, so that any stall is caused by the cluster, not by the test.
const PAUSE: Duration = Duration::from_millis(5);
/// How long a client waits before it treats the outcome as unknown.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The initial value of every register.
const INITIAL: &str = "0";

/// Running clients and their shared history.
pub struct Registers {
    shared: Arc<Shared>,
    apis: Vec<Api>,
    clients: Vec<tokio::task::JoinHandle<()>>,
}

struct Shared {
    start: Instant,
    running: AtomicBool,
    acknowledged: AtomicU64,
    operations: Mutex<Vec<Operation>>,
}

impl Registers {
    /// Creates the registers and starts the clients.
    pub async fn start(cluster: &Cluster, rng: &mut Rng) -> Self {
        let any = cluster.any();
        for register in 0..REGISTERS {
            let org = json!({ "org_id": name(register), "display_name": INITIAL });
            any.create("/orgs", &org).await;
        }
        let apis: Vec<_> =
            cluster.nodes.iter().map(|node| Api::with_timeout(vec![node.url()], TIMEOUT)).collect();
        let shared = Arc::new(Shared {
            start: Instant::now(),
            running: AtomicBool::new(true),
            acknowledged: AtomicU64::new(0),
            operations: Mutex::default(),
        });
        let clients = (0..CLIENTS_PER_NODE * apis.len())
            .map(|client| {
                let api = apis[client % apis.len()].clone();
                tokio::spawn(work(client, api, shared.clone(), rng.fork()))
            })
            .collect();
        Self { shared, apis, clients }
    }

    /// Returns the number of writes acknowledged so far.
    pub fn acknowledged(&self) -> u64 {
        self.shared.acknowledged.load(Ordering::SeqCst)
    }

    /// Waits until `more` additional writes have been acknowledged.
    pub async fn progress(&self, more: u64, limit: Duration) {
        let goal = self.acknowledged() + more;
        wait_for("acknowledged writes", limit, || async {
            match self.acknowledged() {
                now if now >= goal => Ok(()),
                now => Err(format!("{now} of {goal}")),
            }
        })
        .await;
    }

    /// Stops the clients, reads every register through every node, and checks the whole history.
    pub async fn finish(self) -> Totals {
        self.finish_without(&[]).await
    }

    /// Stops the clients and checks their history, skipping the removed nodes at these zero-based
    /// positions.
    pub async fn finish_without(self, gone: &[usize]) -> Totals {
        self.shared.running.store(false, Ordering::SeqCst);
        for client in self.clients {
            client.await.expect("a client doesn't panic");
        }
        for register in 0..REGISTERS {
            let there = self.apis.iter().enumerate().filter(|(node, _)| !gone.contains(node));
            for (_, api) in there {
                wait_for("a last read", Duration::from_secs(30), || async {
                    if read(api, register, &self.shared).await {
                        Ok(())
                    } else {
                        Err("no response".to_owned())
                    }
                })
                .await;
            }
        }
        let operations = self.shared.operations.lock().unwrap_or_else(PoisonError::into_inner);
        let totals = history::check(&operations, INITIAL).expect("the history is linearizable");
        println!("history: {totals:?}");
        assert!(totals.written > 0 && totals.read > 0, "{totals:?}");
        totals
    }
}

fn name(register: usize) -> String {
    format!("register-{register}")
}

async fn work(client: usize, api: Api, shared: Arc<Shared>, mut rng: Rng) {
    let mut count = 0;
    while shared.running.load(Ordering::SeqCst) {
        let register = rng.usize(0..REGISTERS);
        let succeeded = if rng.u64(0..=READS_PER_WRITE) == 0 {
            count += 1;
            write(&api, register, format!("{client}.{count}"), &shared).await
        } else {
            read(&api, register, &shared).await
        };
        tokio::time::sleep(if succeeded { PAUSE } else { 10 * PAUSE }).await;
    }
}

async fn write(api: &Api, register: usize, value: String, shared: &Shared) -> bool {
    let began = shared.start.elapsed();
    let body = json!({ "display_name": value });
    let path = format!("/orgs/{}", name(register));
    let action = match api.send(Method::PATCH, &path, Some(&body), &[]).await {
        Ok(response) if response.status == 200 => Action::Wrote(value, index(&response)),
        Ok(response) if response.status == 504 || response.status == 500 => Action::Unknown(value),
        Ok(_) => Action::Rejected(value),
        Err(_) => Action::Unknown(value),
    };
    let done = matches!(action, Action::Wrote(..));
    shared.record(began, register, action);
    shared.acknowledged.fetch_add(u64::from(done), Ordering::SeqCst);
    done
}

/// Reads a register. A failed read carries no information and isn't recorded.
async fn read(api: &Api, register: usize, shared: &Shared) -> bool {
    let began = shared.start.elapsed();
    match api.get(&format!("/orgs/{}", name(register))).await {
        Ok(response) if response.status == 200 => {
            let value =
                response.json()["display_name"].as_str().expect("a display name").to_owned();
            shared.record(began, register, Action::Read(value, index(&response)));
            true
        }
        _ => false,
    }
}

fn index(response: &ApiResponse) -> u64 {
    let text = response.header("x-peat-index").expect("every response has an index");
    text.parse().expect("a log index")
}

impl Shared {
    fn record(&self, began: Duration, register: usize, action: Action) {
        let began = began.as_nanos();
        let ended = self.start.elapsed().as_nanos();
        let operation = Operation { began, ended, register, action };
        self.operations.lock().unwrap_or_else(PoisonError::into_inner).push(operation);
    }
}
