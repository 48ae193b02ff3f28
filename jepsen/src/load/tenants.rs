//! A workload that creates tenants with sinks and a formation, and deletes them while others read.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use super::{Crew, order};
use crate::harness::api::{Client, Request};
use crate::harness::cluster::{ADMIN_TOKEN, Cluster};
use crate::harness::recorder::Recorder;
use crate::history::{EntitySeen, Kind, What};
use crate::random::Random;

/// The request timeout.
const PATIENCE: Duration = Duration::from_millis(2_500);
/// The pause between two reads of a client.
const PAUSE: Duration = Duration::from_millis(25);
/// How long a tenant lives.
const LIFE: Duration = Duration::from_millis(400);
/// The number of clients that read the tenants' records.
const LOOKERS: usize = 2;

/// The records that readers choose from: tenant, entity and API path.
type Things = Arc<Mutex<Vec<(String, String, String)>>>;

/// Adds one client that creates and deletes tenants, and several that read their records.
///
/// # Errors
/// A thread can't be spawned.
pub fn add(crew: &mut Crew, places: usize, recorder: &Recorder, random: &mut Random) -> Result<()> {
    let things = Things::default();
    let mut maker = TenantWriter {
        client: Client::new(Cluster::address(0), ADMIN_TOKEN, PATIENCE),
        recorder: recorder.clone(),
        random: Random::seeded(random.number()),
        places,
        things: Arc::clone(&things),
        number: 0,
        sent: 0,
    };
    crew.add("tenants", move || maker.live())?;
    for number in 0..LOOKERS {
        let name = format!("looker-{number}");
        let (recorder, things) = (recorder.clone(), Arc::clone(&things));
        let mut random = Random::seeded(random.number());
        let mut client = Client::new(Cluster::address(0), ADMIN_TOKEN, PATIENCE);
        crew.add(&name.clone(), move || {
            std::thread::sleep(PAUSE);
            let things = things.lock().unwrap_or_else(PoisonError::into_inner).clone();
            if things.is_empty() {
                return;
            }
            client.turn_to(Cluster::address(any(places, &mut random)));
            let (tenant, entity, path) = random.one(&things).clone();
            let asked =
                EntitySeen { tenant, entity, step: "look".to_owned(), ..EntitySeen::default() };
            recorder.note(&name, Kind::Invoke, What::Entity(asked.clone()));
            let (kind, seen) = match client.get(&path) {
                Ok(answer) if answer.status == 200 => {
                    (Kind::Ok, EntitySeen { present: Some(true), log: answer.log(), ..asked })
                }
                Ok(answer) if answer.status == 404 => {
                    (Kind::Ok, EntitySeen { present: Some(false), ..asked })
                }
                _ => (Kind::Fail, asked),
            };
            recorder.note(&name, kind, What::Entity(seen));
        })?;
    }
    Ok(())
}

fn any(places: usize, random: &mut Random) -> usize {
    usize::try_from(random.below(places as u64)).unwrap_or(0)
}

struct TenantWriter {
    client: Client,
    recorder: Recorder,
    random: Random,
    places: usize,
    things: Things,
    number: u64,
    sent: u64,
}

impl TenantWriter {
    /// Creates one tenant with its records, then deletes it.
    fn live(&mut self) {
        self.number += 1;
        let tenant = format!("t{}", self.number);
        self.client.turn_to(Cluster::address(any(self.places, &mut self.random)));
        let path = format!("/orgs/{tenant}");
        let body = json!({ "org_id": tenant, "display_name": tenant });
        if self.order(&tenant, "", ("POST", "/orgs", Some(&body))).is_none() {
            std::thread::sleep(LIFE);
            return;
        }
        self.show(&tenant, "", &path);
        for name in ["a", "b"] {
            let body = json!({ "sink_type": { "File": { "name": format!("{tenant}-{name}") } } });
            let entity = format!("sink {name}");
            let sinks = format!("{path}/sinks");
            if let Some(made) = self.order(&tenant, &entity, ("POST", &sinks, Some(&body))) {
                let id = made["sink_id"].as_str().unwrap_or_default();
                self.show(&tenant, &entity, &format!("{sinks}/{id}"));
            }
        }
        let body = json!({ "app_id": "field" });
        let formations = format!("{path}/formations");
        if self.order(&tenant, "formation", ("POST", &formations, Some(&body))).is_some() {
            self.show(&tenant, "formation", &format!("{formations}/field"));
        }
        std::thread::sleep(LIFE / 2);
        self.order(&tenant, "", ("DELETE", &path, None));
        // Readers continue for a while, because a partial deletion would show now.
        std::thread::sleep(LIFE / 2);
        self.things.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    fn show(&self, tenant: &str, entity: &str, path: &str) {
        let thing = (tenant.to_owned(), entity.to_owned(), path.to_owned());
        self.things.lock().unwrap_or_else(PoisonError::into_inner).push(thing);
    }

    /// Sends a request once, and returns the response body if the request succeeded.
    fn order(
        &mut self,
        tenant: &str,
        entity: &str,
        (method, path, body): (&str, &str, Option<&Value>),
    ) -> Option<Value> {
        self.sent += 1;
        let request = format!("tenants-{}", self.sent);
        let asked = EntitySeen {
            tenant: tenant.to_owned(),
            entity: entity.to_owned(),
            step: if method == "DELETE" { "delete" } else { "make" }.to_owned(),
            request: request.clone(),
            ..EntitySeen::default()
        };
        self.recorder.note("tenants", Kind::Invoke, What::Entity(asked.clone()));
        let headers = [("x-request-id", request)];
        let ordered = order(&mut self.client, &Request { method, path, headers: &headers, body });
        let log = ordered.answer.log().filter(|_| ordered.kind == Kind::Ok);
        self.recorder.note("tenants", ordered.kind, What::Entity(EntitySeen { log, ..asked }));
        (ordered.kind == Kind::Ok).then(|| ordered.answer.json())
    }
}
