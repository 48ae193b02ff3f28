//! One connection to NATS: keeps the stream's subjects and the workers in step with the replicated state.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cdc::sinks::NatsConnection;
use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};
use peat_gateway_cluster::Changes;
use peat_gateway_config::{Ingress as Settings, Secret};
use peat_gateway_host::causes::chain;
use peat_gateway_host::limited_read::{self, SETTINGS_BYTES_MAX};
use peat_gateway_state::command::IngressUpdate;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::IngressHealth;
use peat_gateway_state::{ReadError, Reader, query};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::ingress::error::Error;
use crate::ingress::stream::{self, Subjects};
use crate::ingress::subject::{self, ORGANIZATION};
use crate::ingress::worker::Worker;
use crate::ingress::{Ingress, Leader, consumer};

/// Interval between checks of the stream and the workers if the state doesn't change.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The command subjects of each organization, which is identified by its ID and creation time.
type Tenants = BTreeMap<(OrgId, u64), Vec<String>>;

/// Connects and consumes until the connection fails, and returns the reason.
pub(super) async fn run(ingress: &Ingress, leader: &Leader) -> String {
    let opened = async {
        let credentials = credentials(&ingress.settings).await.map_err(|error| chain(&error))?;
        let servers = &ingress.url.servers;
        let domain = ingress.url.domain.as_deref();
        let opened = NatsConnection::open(servers, "peat-gateway ingress", domain, credentials);
        opened.await.map_err(|error| chain(&error))
    };
    let connection = match Box::pin(opened).await {
        Ok(connection) => Arc::new(connection),
        Err(error) => return format!("not connected to NATS: {error}"),
    };
    tokio::select! {
        () = connection.lost() => "not connected to NATS: the connection was lost".to_owned(),
        Err(error) = Box::pin(supervise(ingress, leader, &connection)) => {
            chain(&error) + &connection.permission_errors()
        }
    }
}

async fn credentials(settings: &Settings) -> Result<SinkCredentials, Error> {
    async fn file(path: Option<&PathBuf>) -> Result<Option<SecretText>, Error> {
        let Some(path) = path else { return Ok(None) };
        let bytes = limited_read::file_async(path, SETTINGS_BYTES_MAX).await;
        let bytes = bytes.map_err(|source| Error::Credentials { path: path.clone(), source })?;
        Ok(Some(SecretText::new(&*String::from_utf8_lossy(&bytes))))
    }
    let secret = |secret: &Secret| SecretText::new(secret.expose());
    Ok(SinkCredentials {
        user: settings.nats_user.as_deref().map(SecretText::new),
        password: settings.nats_password.as_ref().map(secret),
        token: settings.nats_token.as_ref().map(secret),
        creds: file(settings.nats_creds.as_ref()).await?,
        ca: file(settings.nats_ca.as_ref()).await?,
        client_certificate: file(settings.nats_cert.as_ref()).await?,
        client_key: file(settings.nats_key.as_ref()).await?,
        ..SinkCredentials::default()
    })
}

async fn supervise(
    ingress: &Ingress,
    leader: &Leader,
    connection: &Arc<NatsConnection>,
) -> Result<Infallible, Error> {
    let jetstream = connection.jetstream();
    let subjects = watch::Sender::new(Subjects::default());
    let mut workers: BTreeMap<(OrgId, u64), (Arc<Worker>, AbortOnDropHandle<()>)> = BTreeMap::new();
    let changes = leader.0.handle.changes();
    let mut tenants = Tenants::new();
    let mut last_seen = None;
    loop {
        let now = *changes.borrow();
        let seen = revision(&now);
        let config = stream::open(jetstream, ingress, last_seen.is_some()).await?;
        subjects.send_modify(|known| known.captured = stream::subjects(&config));
        let has_changed = last_seen.replace(seen) != Some(seen);
        if has_changed {
            tenants = leader.read(read_tenants).await?;
        }
        let deleted: Vec<OrgId> = workers
            .extract_if(.., |key, _| !tenants.contains_key(key))
            .map(|(key, _)| key.0)
            .collect();
        for org in deleted {
            forget(ingress, connection, &org).await;
        }
        workers.retain(|_, (_, task)| !task.is_finished());
        for (org, created_at) in tenants.keys() {
            let (worker, _) = workers.entry((org.clone(), *created_at)).or_insert_with(|| {
                let worker = Arc::new(Worker {
                    ingress: ingress.clone(),
                    leader: leader.clone(),
                    connection: connection.clone(),
                    subjects: subjects.subscribe(),
                    org: org.clone(),
                    created_at: *created_at,
                    queued: tokio::sync::Notify::new(),
                    finished: tokio::sync::Notify::new(),
                    status: std::sync::Mutex::default(),
                });
                (worker.clone(), AbortOnDropHandle::new(tokio::spawn(consumer::run(worker))))
            });
            if has_changed {
                // Dead letters may have been replayed.
                worker.queued.notify_one();
            }
        }
        let wanted: BTreeSet<String> = tenants.values().flatten().cloned().collect();
        let short_window = stream::deduplication_problem(&config);
        let captured = stream::update(jetstream, config, &wanted).await?;
        subjects.send_replace(Subjects { captured, index: now.applied });

        let denied = connection.permission_errors();
        let denied =
            (!denied.is_empty()).then(|| format!("the NATS user lacks permissions{denied}"));
        set_health(leader, None, denied.or(short_window)).await?;
        for (key, (worker, _)) in &workers {
            let missing =
                tenants.get(key).into_iter().flatten().find(|one| !worker.is_captured(one));
            let overlap = missing.map(|subject| {
                format!(
                    "another stream captures {subject}, so commands sent there can be lost; change that stream, \
                     or the prefix of its sink"
                )
            });
            if let Err(error) = set_health(leader, Some(&key.0), worker.problem().or(overlap)).await
            {
                tracing::debug!(error = chain(&error), "failed to record the state of the ingress");
            }
        }
        let changed = leader.0.handle.wait_for_changes(|now| revision(now) != seen);
        tokio::time::timeout(CHECK_INTERVAL, changed).await.ok();
    }
}

/// The counters that advance when organizations or formations change, or dead letters are replayed.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Revision {
    configuration: u64,
    formations: u64,
    dead_letters: u64,
}

fn revision(changes: &Changes) -> Revision {
    Revision {
        configuration: changes.configuration,
        formations: changes.formations,
        dead_letters: changes.letters,
    }
}

fn read_tenants(reader: &dyn Reader) -> Result<Tenants, ReadError> {
    let mut tenants = Tenants::new();
    let moving = query::moving_organizations(reader)?;
    for organization in query::organizations(reader, None, usize::MAX)? {
        let org = organization.org_id;
        // Its subjects are released, so that the stream of its next cluster can capture them.
        if moving.contains(&org) {
            continue;
        }
        let formations = query::formations(reader, &org, None, usize::MAX)?;
        let apps = formations.iter().map(|formation| formation.app_id.as_str());
        let subjects =
            [ORGANIZATION].into_iter().chain(apps).map(|app| subject::commands(&org, app));
        let subjects = subjects.collect();
        tenants.insert((org, organization.created_at), subjects);
    }
    Ok(tenants)
}

/// Removes a deleted organization's consumer. A leftover one only takes up space.
async fn forget(ingress: &Ingress, connection: &NatsConnection, org: &OrgId) {
    let name = format!("{}-{org}", ingress.settings.consumer_prefix);
    let jetstream = connection.jetstream();
    if let Err(error) =
        jetstream.delete_consumer_from_stream(&name, &ingress.settings.stream_name).await
    {
        let error = NatsConnection::summarize(&error);
        tracing::debug!(%error, consumer = name, "failed to delete a consumer");
    }
    drop(ingress.metrics.pending.remove_label_values(&[org.as_str()]));
}

/// Records the problem of an organization or of the connection, if it differs from the stored one.
pub(super) async fn set_health(
    leader: &Leader,
    org: Option<&OrgId>,
    problem: Option<String>,
) -> Result<(), Error> {
    let owned = org.cloned();
    let stored = leader.read(move |reader| query::ingress_health(reader, owned.as_ref())).await?;
    let epoch = leader.0.fence.epoch.map_or(0, |epoch| epoch.0);
    let health = IngressHealth { epoch, problem };
    // A healthy organization has no row.
    if stored.as_ref() == (org.is_none() || health.problem.is_some()).then_some(&health) {
        return Ok(());
    }
    leader.report(org, IngressUpdate::Health(health.problem.clone())).await?;
    let org = org.map(OrgId::as_str);
    match health.problem {
        Some(problem) => tracing::warn!(org, problem, "the NATS ingress has a problem"),
        None => tracing::info!(org, "consuming commands over NATS"),
    }
    Ok(())
}
