//! Opens the transport to a broker, under the outbound policy and with the gateway's TLS provider.

use std::io;
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex};

use peat_gateway_api_types::MqttSink;
use peat_gateway_net::guard::Guard;
use rumqttc::{ConnectAuth, MqttOptions};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_util::io::InspectReader;

use super::config::Broker;
use super::connection::Connection;
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::destination::CONNECT_TIMEOUT;
use crate::sinks::tls::Tls;
use crate::sinks::{Failure, Invalid, OpenContext};

/// A stream that the client library can use.
trait Transport: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static> Transport for S {}

/// Everything that is needed to connect.
pub(super) struct Connector {
    broker: Broker,
    guard: Guard,
    tls: Option<TlsConnector>,
    credentials: SinkCredentials,
    client_id: String,
}

impl Connector {
    /// Builds the connector without connecting.
    pub(super) fn new(
        sink: &MqttSink,
        context: &OpenContext<'_>,
        client_id: String,
    ) -> Result<Self, Invalid> {
        let broker = Broker::parse(&sink.url)?;
        let certificates = Tls::read(context.credentials)?;
        Ok(Self {
            tls: broker.is_tls.then(|| Arc::new(certificates.rustls()).into()),
            broker,
            guard: context.node.server_guard(context.org.as_str()),
            credentials: context.credentials.clone(),
            client_id,
        })
    }

    /// Connects and authenticates. The broker closes any other connection that has the same client ID.
    pub(super) async fn connect(&self) -> Result<Connection, Failure> {
        let Broker { host, port, .. } = &self.broker;
        let mut options = MqttOptions::new(&self.client_id, (host.clone(), *port));
        options.set_auth(self.login());
        let dialed = tokio::time::timeout(CONNECT_TIMEOUT, self.dial(&mut options)).await;
        dialed.unwrap_or_else(|elapsed| Err(elapsed.into())).map_err(|error| {
            Failure::down(format!("could not connect to {host}:{port}: {error}"))
        })?;
        Connection::open(options).await
    }

    fn login(&self) -> ConnectAuth {
        let user = self.credentials.user.as_ref().map(|user| user.expose().to_owned());
        let password =
            self.credentials.password.as_ref().map(|text| text.expose().to_owned().into());
        match (user, password) {
            (Some(username), Some(password)) => {
                ConnectAuth::UsernamePassword { username, password }
            }
            (Some(username), None) => ConnectAuth::Username { username },
            (None, Some(password)) => ConnectAuth::Password { password },
            (None, None) => ConnectAuth::None,
        }
    }

    /// Opens the transport, and gives it to the client.
    async fn dial(&self, options: &mut MqttOptions) -> io::Result<()> {
        let Broker { host, port, .. } = &self.broker;
        let addresses = self.guard.resolve(host, *port).await.map_err(io::Error::other)?;
        let stream = TcpStream::connect(addresses.as_slice()).await?;
        let stream = without_delays(stream)?;
        match &self.tls {
            Some(tls) => {
                let name = ServerName::try_from(host.clone()).map_err(io::Error::other)?;
                set_transport(options, tls.connect(name, stream).await?);
            }
            None => set_transport(options, stream),
        }
        Ok(())
    }
}

/// Mosquitto uses Nagle's algorithm by default, so it holds a batch's last acknowledgments back until TCP has
/// acknowledged the earlier ones. That would take 40 ms, because the sink has nothing more to send.
fn without_delays(stream: TcpStream) -> io::Result<impl Transport> {
    stream.set_nodelay(true)?;
    let socket = stream.as_fd().try_clone_to_owned()?;
    // The kernel resets the option, so it is set after every read.
    Ok(InspectReader::new(stream, move |_: &[u8]| {
        #[cfg(target_os = "linux")]
        rustix::net::sockopt::set_tcp_quickack(&socket, true).ok();
    }))
}

/// The client gets the stream only once, so it can't reconnect and send old messages again by itself.
fn set_transport(options: &mut MqttOptions, stream: impl Transport) {
    let slot = Mutex::new(Some(stream));
    options.set_socket_connector(move |_, _| {
        let stream = slot.lock().ok().and_then(|mut slot| slot.take());
        std::future::ready(stream.ok_or_else(|| io::ErrorKind::NotConnected.into()))
    });
}
