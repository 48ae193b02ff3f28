//! A workload that creates tenants with sinks and a formation, and deletes them while others read.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use super::{WorkerGroup, send_once};
use crate::harness::api::{Client, Request};
use crate::harness::cluster::{ADMIN_TOKEN, Cluster};
use crate::harness::recorder::Recorder;
use crate::history::{EntitySeen, Kind, Payload};
use crate::random::Random;

/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The pause between two reads of a client.
const PAUSE: Duration = Duration::from_millis(25);
/// How long a tenant lives.
const TENANT_LIFETIME: Duration = Duration::from_millis(400);
/// The number of clients that read the tenants' records.
const READERS: usize = 2;

/// The records that readers choose from: tenant, entity and API path.
type Records = Arc<Mutex<Vec<(String, String, String)>>>;

/// Adds one client that creates and deletes tenants, and several that read their records.
///
/// # Errors
/// A thread can't be spawned.
pub fn add(
    workers: &mut WorkerGroup,
    node_count: usize,
    recorder: &Recorder,
    random: &mut Random,
) -> Result<()> {
    let records = Records::default();
    let mut writer = TenantWriter {
        client: Client::new(Cluster::address(0), ADMIN_TOKEN, REQUEST_TIMEOUT),
        recorder: recorder.clone(),
        random: Random::seeded(random.number()),
        node_count,
        records: Arc::clone(&records),
        number: 0,
        sent: 0,
    };
    workers.add("tenants", move || writer.run_lifecycle())?;
    for number in 0..READERS {
        let name = format!("looker-{number}");
        let recorder = recorder.clone();
        let records = Arc::clone(&records);
        let mut random = Random::seeded(random.number());
        let mut client = Client::new(Cluster::address(0), ADMIN_TOKEN, REQUEST_TIMEOUT);
        workers.add(&name.clone(), move || {
            std::thread::sleep(PAUSE);
            let records = records.lock().unwrap_or_else(PoisonError::into_inner).clone();
            if records.is_empty() {
                return;
            }
            client.switch_to(Cluster::address(random_node(node_count, &mut random)));
            let (tenant, entity, path) = random.one(&records).clone();
            let invocation =
                EntitySeen { tenant, entity, step: "look".to_owned(), ..EntitySeen::default() };
            recorder.record(&name, Kind::Invoke, Payload::Entity(invocation.clone()));
            let (kind, seen) = match client.get(&path) {
                Ok(response) if response.status == 200 => (
                    Kind::Ok,
                    EntitySeen { present: Some(true), log: response.log(), ..invocation },
                ),
                Ok(response) if response.status == 404 => {
                    (Kind::Ok, EntitySeen { present: Some(false), ..invocation })
                }
                _ => (Kind::Fail, invocation),
            };
            recorder.record(&name, kind, Payload::Entity(seen));
        })?;
    }
    Ok(())
}

fn random_node(node_count: usize, random: &mut Random) -> usize {
    usize::try_from(random.below(node_count as u64)).unwrap_or(0)
}

struct TenantWriter {
    client: Client,
    recorder: Recorder,
    random: Random,
    node_count: usize,
    records: Records,
    number: u64,
    sent: u64,
}

impl TenantWriter {
    /// Creates one tenant with its records, then deletes it.
    fn run_lifecycle(&mut self) {
        self.number += 1;
        let tenant = format!("t{}", self.number);
        self.client.switch_to(Cluster::address(random_node(self.node_count, &mut self.random)));
        let path = format!("/orgs/{tenant}");
        let body = json!({ "org_id": tenant, "display_name": tenant });
        if self.send_once(&tenant, "", "POST", "/orgs", Some(&body)).is_none() {
            std::thread::sleep(TENANT_LIFETIME);
            return;
        }
        self.publish(&tenant, "", &path);
        for name in ["a", "b"] {
            let body = json!({ "sink_type": { "File": { "name": format!("{tenant}-{name}") } } });
            let entity = format!("sink {name}");
            let sinks = format!("{path}/sinks");
            if let Some(created) = self.send_once(&tenant, &entity, "POST", &sinks, Some(&body)) {
                let id = created["sink_id"].as_str().unwrap_or_default();
                self.publish(&tenant, &entity, &format!("{sinks}/{id}"));
            }
        }
        let body = json!({ "app_id": "field" });
        let formations = format!("{path}/formations");
        if self.send_once(&tenant, "formation", "POST", &formations, Some(&body)).is_some() {
            self.publish(&tenant, "formation", &format!("{formations}/field"));
        }
        std::thread::sleep(TENANT_LIFETIME / 2);
        self.send_once(&tenant, "", "DELETE", &path, None);
        // Readers continue for a while, because a partial deletion would show now.
        std::thread::sleep(TENANT_LIFETIME / 2);
        self.records.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    fn publish(&self, tenant: &str, entity: &str, path: &str) {
        let record = (tenant.to_owned(), entity.to_owned(), path.to_owned());
        self.records.lock().unwrap_or_else(PoisonError::into_inner).push(record);
    }

    /// Sends a request once, and returns the response body if the request succeeded.
    fn send_once(
        &mut self,
        tenant: &str,
        entity: &str,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Option<Value> {
        self.sent += 1;
        let request = format!("tenants-{}", self.sent);
        let invocation = EntitySeen {
            tenant: tenant.to_owned(),
            entity: entity.to_owned(),
            step: if method == "DELETE" { "delete" } else { "make" }.to_owned(),
            request: request.clone(),
            ..EntitySeen::default()
        };
        self.recorder.record("tenants", Kind::Invoke, Payload::Entity(invocation.clone()));
        let headers = [("x-request-id", request)];
        let outcome =
            send_once(&mut self.client, &Request { method, path, headers: &headers, body });
        let log = outcome.response.log().filter(|_| outcome.kind == Kind::Ok);
        self.recorder.record(
            "tenants",
            outcome.kind,
            Payload::Entity(EntitySeen { log, ..invocation }),
        );
        (outcome.kind == Kind::Ok).then(|| outcome.response.json())
    }
}
