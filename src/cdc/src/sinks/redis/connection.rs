//! Connections to a single server, to the primary that sentinels name, or to a cluster.

use std::collections::HashMap;

use redis::aio::MultiplexedConnection;
use redis::cluster_async::ClusterConnection;
use redis::{Cmd, FromRedisValue, RedisResult};

use super::address::Endpoint;
use super::connector::{Connector, login};
use super::sentinel::Watcher;
use super::{RedisSink, errors};
use crate::sinks::Failure;
use crate::sinks::session::with_timeout;

/// An open connection.
pub(super) struct Connection {
    link: Link,
    /// Follows the primary, if the URL names sentinels.
    pub(super) watcher: Option<Watcher>,
}

enum Link {
    One(MultiplexedConnection),
    Cluster(ClusterConnection),
}

impl Connection {
    /// Connects and authenticates.
    pub(super) async fn open(connector: &Connector, sink: &RedisSink) -> Result<Self, Failure> {
        let password = connector.credentials.password.as_ref().map(|password| password.expose());
        let login = login(connector.address.user(&connector.credentials), password)
            .set_db(connector.address.database.into());
        let watcher = match &connector.address.primary_name {
            Some(name) => Some(Watcher::start(connector, name).await?),
            None => None,
        };
        let (link, server) = match &watcher {
            None if sink.cluster => {
                (connector.open_cluster(&login).await.map(Link::Cluster), sink.url.clone())
            }
            None => {
                let link = connector.open(&connector.address.endpoints[0], login).await;
                (link.map(Link::One), sink.url.clone())
            }
            Some(watcher) => {
                let link = connector.open(&watcher.primary, login).await;
                (link.map(Link::One), format!("the sentinels' primary {}", watcher.primary))
            }
        };
        let link =
            link.map_err(|error| errors::failure(&format!("connect to {server}"), &error, sink))?;
        let mut connection = Self { link, watcher };
        // A server that requires a password responds to a long command by closing the connection, so send a short one.
        if password.is_none()
            && let Err(error) =
                connection.query::<u64>(redis::cmd("EXISTS").arg(&sink.stream)).await?
            && error.code() == Some("NOAUTH")
        {
            return Err(errors::failure(&format!("connect to {server}"), &error, sink));
        }
        Ok(connection)
    }

    /// Runs a command and returns the server's result. Fails if there is none in time, or if the sentinels replace the
    /// server meanwhile.
    pub(super) async fn query<T: FromRedisValue>(
        &mut self,
        command: &Cmd,
    ) -> Result<RedisResult<T>, Failure> {
        let Self { link, watcher } = self;
        let response = with_timeout(async {
            Ok(match link {
                Link::One(connection) => command.query_async(connection).await,
                Link::Cluster(connection) => command.query_async(connection).await,
            })
        });
        let Some(watcher) = watcher else { return response.await };
        tokio::select! {
            biased;
            response = response => response,
            () = watcher.failed_over() => {
                Err(Failure::down("the sentinels chose another primary during the request"))
            }
        }
    }

    /// Returns the name of a primary that this server monitors, if it is a sentinel.
    pub(super) async fn monitored_name(&mut self) -> Option<String> {
        let primaries: Vec<HashMap<String, String>> =
            self.query(redis::cmd("SENTINEL").arg("MASTERS")).await.ok()?.ok()?;
        primaries.into_iter().find_map(|mut primary| primary.remove("name"))
    }

    /// Returns the address of this server's primary, if it is a replica and the user may query that.
    pub(super) async fn replicated_primary(&mut self) -> Option<Endpoint> {
        let (_, host, port, _, _): (String, String, u16, String, i64) =
            self.query(&redis::cmd("ROLE")).await.ok()?.ok()?;
        Some(Endpoint { host, port })
    }
}
