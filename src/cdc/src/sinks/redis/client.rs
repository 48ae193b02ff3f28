//! Runs the script that appends a batch, on a single server or a cluster.

use std::sync::Arc;

use redis::aio::MultiplexedConnection;
use redis::cluster::ClusterClient;
use redis::cluster_async::ClusterConnection;
use redis::{
    AsyncConnectionConfig, Client, ClientTlsConfig, Cmd, ConnectionInfo, FromRedisValue,
    IntoConnectionInfo, RedisError, RedisResult, TlsCertificates,
};
use reqwest::Url;

use super::{RedisSink, config};
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::destination::{CONNECT_TIMEOUT, RESPONSE_TIMEOUT};
use crate::sinks::session::{Server, with_timeout};
use crate::sinks::tls::Tls;
use crate::sinks::{
    Delivery, Destination, Failure, FailureClass, Invalid, Open, OpenContext, Receipt, server_url,
};

/// Sent with every batch; the server compiles it once.
const SCRIPT: &str = include_str!("append.lua");
/// The lowest possible value of `proto-max-bulk-len`. For larger events, the server's actual limit is queried.
const BULK_BYTES_MIN: usize = 1 << 20;
/// Maximum number of cluster redirections that the client follows before the attempt fails.
const REDIRECTIONS_MAX: u32 = 3;

struct Stream {
    settings: RedisSink,
    writer: String,
    servers: Servers,
}

enum Servers {
    One(Box<Client>),
    Cluster(Box<ClusterClient>),
}

enum Connection {
    One(MultiplexedConnection),
    Cluster(ClusterConnection),
}

impl Open for RedisSink {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        let tls = Tls::read(context.credentials)?;
        let certificates = tls.is_configured().then(|| TlsCertificates {
            root_cert: tls.ca_bundle_pem().map(String::into_bytes),
            client_tls: tls.identity_pem().map(|(chain, key)| ClientTlsConfig {
                client_cert: chain.into_bytes(),
                client_key: key.as_bytes().to_vec(),
            }),
        });
        let nodes: RedisResult<_> =
            config::urls(self)?.iter().map(|url| node(url, context.credentials)).collect();
        let servers = nodes.and_then(|nodes| Servers::new(nodes, self.cluster, certificates));
        let servers =
            servers.map_err(|error| server_url::invalid(&format!("is invalid: {error}")))?;
        Ok(Stream { settings: self.clone(), writer: context.writer.clone(), servers }
            .into_destination())
    }
}

fn node(url: &Url, credentials: &SinkCredentials) -> RedisResult<ConnectionInfo> {
    let node = url.as_str().into_connection_info()?;
    let mut login = node.redis_settings().clone();
    if let Some(user) = server_url::user(url, credentials) {
        login = login.set_username(user);
    }
    if let Some(password) = &credentials.password {
        login = login.set_password(password.expose());
    }
    Ok(node.set_redis_settings(login).set_tcp_settings(tcp()))
}

fn tcp() -> redis::io::tcp::TcpSettings {
    redis::io::tcp::TcpSettings::default().set_nodelay(true)
}

impl Servers {
    fn new(
        mut nodes: Vec<ConnectionInfo>,
        is_cluster: bool,
        certificates: Option<TlsCertificates>,
    ) -> RedisResult<Self> {
        if is_cluster {
            let builder = ClusterClient::builder(nodes)
                .connection_timeout(CONNECT_TIMEOUT)
                .response_timeout(RESPONSE_TIMEOUT)
                .tcp_settings(tcp())
                .retries(REDIRECTIONS_MAX);
            let builder = certificates
                .into_iter()
                .fold(builder, |builder, certificates| builder.certs(certificates));
            return Ok(Self::Cluster(Box::new(builder.build()?)));
        }
        let node = nodes.swap_remove(0);
        Ok(Self::One(Box::new(match certificates {
            Some(certificates) => Client::build_with_tls(node, certificates)?,
            None => Client::open(node)?,
        })))
    }
}

impl Server for Stream {
    /// The script blocks the server while it runs, which takes a few milliseconds for a batch of this size.
    const BATCH_EVENTS_MAX: usize = 512;

    type Connection = Connection;

    async fn connect(&self) -> Result<Connection, Failure> {
        let limits = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(CONNECT_TIMEOUT))
            .set_response_timeout(None);
        let connected = match &self.servers {
            Servers::One(client) => client
                .get_multiplexed_async_connection_with_config(&limits)
                .await
                .map(Connection::One),
            Servers::Cluster(client) => {
                client.get_async_connection().await.map(Connection::Cluster)
            }
        };
        connected.map_err(|error| failure(&format!("connect to {}", self.settings.url), &error))
    }

    async fn write(
        &self,
        connection: &mut Connection,
        batch: &[Delivery],
    ) -> Result<Receipt, Failure> {
        let RedisSink { stream, maxlen, .. } = &self.settings;
        let mut command = redis::cmd("EVAL");
        command.arg(SCRIPT).arg(1).arg(stream).arg(&self.writer).arg(maxlen.unwrap_or(0));
        for event in batch {
            if event.body.len() > BULK_BYTES_MIN {
                connection.check_size(event.body.len()).await?;
            }
            command
                .arg(event.sequence)
                .arg(event.event_id.to_string())
                .arg(event.is_letter)
                .arg(&event.body[..]);
        }
        let (duplicates, id): (u64, String) = connection.query(&command).await?;
        Ok(Receipt::new(duplicates, format!("entry {id} of {stream}")))
    }
}

impl Connection {
    async fn query<T: FromRedisValue>(&mut self, command: &Cmd) -> Result<T, Failure> {
        with_timeout(async {
            let response = match self {
                Self::One(connection) => command.query_async(connection).await,
                Self::Cluster(connection) => command.query_async(connection).await,
            };
            response.map_err(|error| failure("append to the stream", &error))
        })
        .await
    }

    /// Rejects an event that exceeds the server's limit. Otherwise, the server would close the connection,
    /// which looks like an outage.
    async fn check_size(&mut self, bytes: usize) -> Result<(), Failure> {
        match self
            .query::<(String, usize)>(redis::cmd("CONFIG").arg("GET").arg("proto-max-bulk-len"))
            .await
        {
            Ok((setting, limit)) if bytes > limit => {
                let reason = format!(
                    "the event is {bytes} bytes, but the server's limit is {limit}; raise its {setting}"
                );
                Err(Failure::new(FailureClass::Rejected, reason))
            }
            // Hosted servers don't expose their settings. The default of 512 MiB fits any event.
            _ => Ok(()),
        }
    }
}

/// Classifies an error. Server errors (out of memory, permission denied, read-only replica) affect all events.
fn failure(attempted: &str, error: &RedisError) -> Failure {
    let advice = match error.code() {
        Some("MOVED" | "ASK") => {
            "; the server is part of a cluster: enable the sink's cluster setting"
        }
        Some("NOPERM") => {
            "; the user needs +eval +exists +xinfo +xrevrange +xadd +xtrim on the stream"
        }
        _ => "",
    };
    Failure::down(format!("could not {attempted}: {error}{advice}"))
}
