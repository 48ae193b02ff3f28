//! Finds the primary through Redis Sentinel, and notices when it changes.
//!
//! After a failover, the old primary keeps accepting writes until a sentinel reconfigures it, and then discards
//! them. Its responses don't reveal this, so the sentinels are polled for as long as the connection exists.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::future::join_all;
use redis::aio::MultiplexedConnection;
use redis::{RedisError, RedisResult};
use thiserror::Error;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::address::Endpoint;
use super::connector::{Connector, login};
use super::errors;
use crate::sinks::Failure;
use crate::sinks::credentials::SecretText;

/// Pause between two polls of the sentinels.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for one sentinel in one poll, including connecting. The poll then uses the other sentinels' responses.
const POLL_TIMEOUT: Duration = Duration::from_secs(3);

/// Polls the sentinels until it is dropped.
pub(super) struct Watcher {
    /// The primary at the time when the watcher started.
    pub(super) primary: Endpoint,
    /// The result of the latest poll.
    latest: watch::Receiver<Result<Endpoint, Failure>>,
    _task: AbortOnDropHandle<()>,
}

impl Watcher {
    /// Finds the named primary.
    pub(super) async fn start(connector: &Connector, name: &str) -> Result<Self, Failure> {
        let connector = connector.clone();
        let name = name.to_owned();
        let mut sentinels: Vec<Sentinel> =
            connector.address.endpoints.iter().cloned().map(Sentinel::new).collect();
        let first = poll(&mut sentinels, &connector, &name).await?;
        let (sender, latest) = watch::channel(Ok(first.primary.clone()));
        let mut epoch = first.epoch;
        let task = tokio::spawn(async move {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                let polled = poll(&mut sentinels, &connector, &name).await;
                // A sentinel that missed a failover must not lead back to the old primary. If it is right after all,
                // the current server becomes a replica, and its errors end this connection.
                if polled.as_ref().is_ok_and(|view| view.epoch < epoch) {
                    continue;
                }
                epoch = polled.as_ref().map_or(epoch, |view| view.epoch);
                sender.send_modify(|latest| *latest = polled.map(|view| view.primary));
            }
        });
        Ok(Self { primary: first.primary, latest, _task: AbortOnDropHandle::new(task) })
    }

    /// Whether the sentinels now name another primary.
    pub(super) fn has_failed_over(&self) -> bool {
        self.latest.borrow().as_ref().is_ok_and(|primary| *primary != self.primary)
    }

    /// Waits until the sentinels name another primary.
    pub(super) async fn failed_over(&mut self) {
        while !self.has_failed_over() {
            if self.latest.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Returns a warning if no sentinel responds.
    pub(super) fn warning(&self) -> Option<String> {
        let reason = self.latest.borrow().clone().err()?;
        Some(format!("a Redis failover would not be followed: {reason}"))
    }
}

/// One sentinel's view of the primary.
struct View {
    primary: Endpoint,
    /// Increases with every failover. 0 if the user may not query it.
    epoch: u64,
}

/// Queries all sentinels, and returns the most recent view.
async fn poll(
    sentinels: &mut [Sentinel],
    connector: &Connector,
    name: &str,
) -> Result<View, Failure> {
    let queries: Vec<_> =
        sentinels.iter_mut().map(|sentinel| sentinel.view(connector, name)).collect();
    let results = join_all(queries).await;
    let mut views = Vec::new();
    let mut problems = Vec::new();
    for (sentinel, result) in sentinels.iter().zip(results) {
        match result {
            Ok(view) => views.push(view),
            Err(error) => problems.push(format!("sentinel {}: {error}", sentinel.endpoint)),
        }
    }
    let newest = views.into_iter().max_by_key(|view| view.epoch);
    newest.ok_or_else(|| {
        Failure::down(format!("could not find the primary {name}: {}", problems.join("; ")))
    })
}

/// Why a sentinel has no view of the primary.
#[derive(Debug, Error)]
enum SentinelError {
    #[error("it monitors only {0:?}; put one of these in the URL")]
    MonitorsOthers(Vec<String>),
    #[error(
        "{}; if the sentinels have their own password, set it as the credential token",
        errors::summary(.0)
    )]
    Denied(RedisError),
    #[error("it is not a sentinel; give the sentinels' port, usually 26379")]
    NotASentinel,
    #[error("{}", errors::summary(.0))]
    Request(RedisError),
    #[error("no response within {} s", POLL_TIMEOUT.as_secs())]
    Timeout,
}

impl From<RedisError> for SentinelError {
    fn from(error: RedisError) -> Self {
        if errors::is_denied(&error) {
            Self::Denied(error)
        } else if errors::is_unknown_command(&error) {
            Self::NotASentinel
        } else {
            Self::Request(error)
        }
    }
}

struct Sentinel {
    endpoint: Endpoint,
    connection: Option<MultiplexedConnection>,
}

impl Sentinel {
    fn new(endpoint: Endpoint) -> Self {
        Self { endpoint, connection: None }
    }

    async fn view(&mut self, connector: &Connector, name: &str) -> Result<View, SentinelError> {
        let result = tokio::time::timeout(POLL_TIMEOUT, self.query(connector, name)).await;
        result.map_err(|_| SentinelError::Timeout)?
    }

    async fn query(&mut self, connector: &Connector, name: &str) -> Result<View, SentinelError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect(connector, name).await?,
        };
        // The epoch is read first, so that an old address is never paired with a new epoch.
        let monitored = redis::cmd("SENTINEL")
            .arg("MASTERS")
            .query_async::<Vec<HashMap<String, String>>>(&mut connection)
            .await
            .unwrap_or_default();
        let address = primary_address(&mut connection, name).await?;
        self.connection = Some(connection);
        let Some((host, port)) = address else {
            let names = monitored.iter().filter_map(|one| one.get("name").cloned());
            return Err(SentinelError::MonitorsOthers(names.collect()));
        };
        let fields = monitored.iter().find(|one| one.get("name").is_some_and(|own| own == name));
        let epoch = fields.and_then(|fields| fields.get("config-epoch")?.parse().ok());
        Ok(View { primary: Endpoint { host, port }, epoch: epoch.unwrap_or(0) })
    }

    /// Connects with the first login that the sentinel accepts. Sentinels have their own users, and many have none.
    async fn connect(
        &self,
        connector: &Connector,
        name: &str,
    ) -> RedisResult<MultiplexedConnection> {
        let Connector { address, credentials, .. } = connector;
        let password =
            credentials.token.as_ref().or(credentials.password.as_ref()).map(SecretText::expose);
        let mut logins =
            vec![(None, None), (address.user(credentials), password), (None, password)];
        logins.dedup();
        let mut denial = None;
        for (user, password) in logins {
            let attempt = async {
                let mut connection = connector.open(&self.endpoint, login(user, password)).await?;
                primary_address(&mut connection, name).await.map(|_| connection)
            };
            match attempt.await {
                Err(error) if errors::is_denied(&error) => denial = Some(error),
                result => return result,
            }
        }
        Err(denial.expect("there is at least one login"))
    }
}

async fn primary_address(
    connection: &mut MultiplexedConnection,
    name: &str,
) -> RedisResult<Option<(String, u16)>> {
    redis::cmd("SENTINEL").arg("GET-MASTER-ADDR-BY-NAME").arg(name).query_async(connection).await
}
