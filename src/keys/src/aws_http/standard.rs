//! The SDK's own client, with `ring`.

use aws_sdk_kms::config::SharedHttpClient;
use aws_smithy_http_client::Connector;
use aws_smithy_http_client::proxy::ProxyConfig;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::tls::{self};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_host::environment::{Environment, Process};
use peat_gateway_net::{aws_ca_bundle, proxy};

pub(crate) fn client() -> SharedHttpClient {
    let provider = tls::Provider::Rustls(CryptoMode::Ring);
    let proxy = proxy();
    let trust = trust();
    aws_smithy_http_client::Builder::new().build_with_connector_fn(move |settings, _| {
        let mut connector = Connector::builder().proxy_config(proxy.clone());
        connector.set_connector_settings(settings.cloned());
        connector.tls_provider(provider.clone()).tls_context(trust.clone()).build()
    })
}

/// Returns the system trust store together with `AWS_CA_BUNDLE`, which the SDK doesn't read.
fn trust() -> tls::TlsContext {
    let bundle = aws_ca_bundle().inspect_err(|error| tracing::warn!("{error}")).unwrap_or_default();
    let store = bundle.iter().fold(tls::TrustStore::default(), |store, certificate| {
        let encoded = STANDARD.encode(certificate);
        store.with_pem_certificate(format!(
            "-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n"
        ))
    });
    tls::TlsContext::builder().with_trust_store(store).build().unwrap_or_default()
}

/// Returns the environment's proxy for HTTPS. Malformed variables are reported by `config check`.
fn proxy() -> ProxyConfig {
    let named = proxy::for_https(&Process.variables()).ok().flatten();
    let config = named.and_then(|(url, direct)| {
        ProxyConfig::https(url.as_str()).ok().map(|config| config.no_proxy(direct))
    });
    config.unwrap_or_else(ProxyConfig::disabled)
}
