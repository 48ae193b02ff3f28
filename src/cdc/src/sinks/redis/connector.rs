//! Opens connections with a sink's TLS settings, under the outbound policy.

use std::io;
use std::net::SocketAddr;

use peat_gateway_net::guard::Guard;
use redis::aio::MultiplexedConnection;
use redis::cluster::ClusterClient;
use redis::cluster_async::ClusterConnection;
use redis::io::AsyncDNSResolver;
use redis::io::tcp::TcpSettings;
use redis::{
    AsyncConnectionConfig, Client, ClientTlsConfig, ConnectionAddr, ConnectionInfo,
    IntoConnectionInfo, RedisConnectionInfo, RedisFuture, RedisResult, TlsCertificates,
};

use super::RedisSink;
use super::address::{Address, Endpoint};
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::destination::{CONNECT_TIMEOUT, RESPONSE_TIMEOUT};
use crate::sinks::tls::Tls;
use crate::sinks::{Invalid, OpenContext};

/// Maximum number of cluster redirections that the client follows before the attempt fails.
const REDIRECTIONS_MAX: u32 = 3;

/// Everything that is needed to reach a sink's servers.
#[derive(Clone)]
pub(super) struct Connector {
    pub(super) address: Address,
    pub(super) credentials: SinkCredentials,
    certificates: Option<TlsCertificates>,
    resolver: Resolver,
}

/// Applies the outbound policy to every server, including those that sentinels and cluster nodes refer to.
#[derive(Clone)]
struct Resolver(Guard);

impl AsyncDNSResolver for Resolver {
    fn resolve<'a, 'b: 'a>(
        &'a self,
        host: &'b str,
        port: u16,
    ) -> RedisFuture<'a, Box<dyn Iterator<Item = SocketAddr> + Send + 'a>> {
        Box::pin(async move {
            let found = self.0.resolve(host, port).await.map_err(io::Error::other)?;
            Ok(Box::new(found.into_iter()) as Box<dyn Iterator<Item = SocketAddr> + Send>)
        })
    }
}

impl Connector {
    pub(super) fn new(sink: &RedisSink, context: &OpenContext<'_>) -> Result<Self, Invalid> {
        let credentials = context.credentials;
        let tls = Tls::read(credentials)?;
        let certificates = tls.is_configured().then(|| TlsCertificates {
            root_cert: tls.ca_bundle_pem().map(String::into_bytes),
            client_tls: tls.identity_pem().map(|(chain, key)| ClientTlsConfig {
                client_cert: chain.into_bytes(),
                client_key: key.as_bytes().to_vec(),
            }),
        });
        let address = Address::parse(&sink.url)?;
        let resolver = Resolver(context.node.server_guard(context.org.as_str()));
        Ok(Self { address, credentials: credentials.clone(), certificates, resolver })
    }

    /// Connects to one server or sentinel.
    pub(super) async fn open(
        &self,
        endpoint: &Endpoint,
        login: RedisConnectionInfo,
    ) -> RedisResult<MultiplexedConnection> {
        let node = self.node(endpoint, login)?;
        let client = match self.certificates.clone() {
            Some(certificates) => Client::build_with_tls(node, certificates)?,
            None => Client::open(node)?,
        };
        let limits = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(CONNECT_TIMEOUT))
            .set_dns_resolver(self.resolver.clone())
            .set_response_timeout(None);
        Box::pin(client.get_multiplexed_async_connection_with_config(&limits)).await
    }

    pub(super) async fn open_cluster(
        &self,
        login: &RedisConnectionInfo,
    ) -> RedisResult<ClusterConnection> {
        let nodes = self.address.endpoints.iter().map(|node| self.node(node, login.clone()));
        let mut builder = ClusterClient::builder(nodes.collect::<RedisResult<Vec<_>>>()?)
            .connection_timeout(CONNECT_TIMEOUT)
            .response_timeout(RESPONSE_TIMEOUT)
            .tcp_settings(tcp())
            .async_dns_resolver(self.resolver.clone())
            .retries(REDIRECTIONS_MAX);
        if let Some(certificates) = self.certificates.clone() {
            builder = builder.certs(certificates);
        }
        let client = builder.build()?;
        Box::pin(client.get_async_connection()).await
    }

    fn node(&self, endpoint: &Endpoint, login: RedisConnectionInfo) -> RedisResult<ConnectionInfo> {
        let Endpoint { host, port } = endpoint.clone();
        let address = if self.address.is_tls {
            ConnectionAddr::TcpTls { host, port, insecure: false, tls_params: None }
        } else {
            ConnectionAddr::Tcp(host, port)
        };
        Ok(address.into_connection_info()?.set_redis_settings(login).set_tcp_settings(tcp()))
    }
}

/// Returns the settings that authenticate with this user and password.
pub(super) fn login(user: Option<&str>, password: Option<&str>) -> RedisConnectionInfo {
    let mut login = RedisConnectionInfo::default();
    if let Some(user) = user {
        login = login.set_username(user);
    }
    if let Some(password) = password {
        login = login.set_password(password);
    }
    login
}

fn tcp() -> TcpSettings {
    TcpSettings::default().set_nodelay(true)
}
