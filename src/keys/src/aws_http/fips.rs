//! reqwest with the gateway's TLS provider. The SDK's own client takes no provider, and in its FIPS mode offers a
//! group with X25519.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use aws_smithy_runtime_api::box_error::BoxError;
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpClient,
    SharedHttpConnector, http_client_fn,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use peat_gateway_host::environment::{Environment, Process};
use peat_gateway_net::{aws_authorities, proxy, trust};
use reqwest::{NoProxy, Proxy, redirect};

pub(crate) fn client() -> SharedHttpClient {
    let authorities = aws_authorities().inspect_err(|error| tracing::warn!("{error}"));
    let tls = trust::settings(authorities.unwrap_or_default());
    let proxy = https_proxy();
    // The SDK asks again for every request, and expects the connections to be pooled.
    let connectors = Mutex::new(HashMap::new());
    http_client_fn(move |settings, _| {
        let timeouts = (settings.connect_timeout(), settings.read_timeout());
        let mut connectors = connectors.lock().unwrap_or_else(PoisonError::into_inner);
        let connector = connectors.entry(timeouts).or_insert_with(|| {
            let builder = reqwest::Client::builder().tls_backend_preconfigured(tls.clone());
            SharedHttpConnector::new(Connector::new(builder, proxy.clone(), settings))
        });
        connector.clone()
    })
}

/// Only HTTPS uses the proxy, so instance metadata is fetched directly. `config check` reports malformed variables.
fn https_proxy() -> Option<Proxy> {
    let (url, direct) = proxy::for_https(&Process.variables()).ok()??;
    Some(Proxy::https(url).ok()?.no_proxy(NoProxy::from_string(&direct)))
}

#[derive(Debug)]
struct Connector(reqwest::Client);

impl Connector {
    fn new(
        builder: reqwest::ClientBuilder,
        proxy: Option<Proxy>,
        settings: &HttpConnectorSettings,
    ) -> Self {
        let mut builder = builder.no_proxy().redirect(redirect::Policy::none());
        if let Some(proxy) = proxy {
            builder = builder.proxy(proxy);
        }
        if let Some(timeout) = settings.connect_timeout() {
            builder = builder.connect_timeout(timeout);
        }
        if let Some(timeout) = settings.read_timeout() {
            builder = builder.read_timeout(timeout);
        }
        Self(builder.build().expect("the TLS settings are for reqwest's version of rustls"))
    }
}

impl HttpConnector for Connector {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        HttpConnectorFuture::new(send(self.0.clone(), request))
    }
}

async fn send(
    client: reqwest::Client,
    request: HttpRequest,
) -> Result<HttpResponse, ConnectorError> {
    let invalid = |error: BoxError| ConnectorError::other(error, None);
    let method = request.method().parse().map_err(|error| invalid(Box::new(error)))?;
    let body = request.body().bytes().ok_or_else(|| invalid("the request is a stream".into()))?;
    let mut sending = client.request(method, request.uri()).body(body.to_vec());
    for (name, value) in request.headers() {
        sending = sending.header(name, value);
    }
    let received = sending.send().await.map_err(failed)?;
    let status = received.status().into();
    let headers =
        received.headers().clone().try_into().map_err(|error| invalid(Box::new(error)))?;
    let mut response = HttpResponse::new(status, received.bytes().await.map_err(failed)?.into());
    *response.headers_mut() = headers;
    Ok(response)
}

/// The SDK retries both kinds.
fn failed(error: reqwest::Error) -> ConnectorError {
    let error = error.without_url();
    if error.is_timeout() {
        ConnectorError::timeout(error.into())
    } else {
        ConnectorError::io(error.into())
    }
}
