//! Tests the checkers against credentials signed by other tools: OpenSSL for certificates, xmlsec1 for SAML.
//! OpenID Connect is tested against a scripted provider.

mod certificate;
mod certificate_paths;
mod generated_chains;
#[cfg(feature = "oidc")]
mod oidc;
mod probe;
mod rules;
#[cfg(feature = "saml-protocol")]
mod saml;
#[cfg(feature = "saml-protocol")]
mod saml_keys;
mod support;

/// Returns a fetcher that trusts no CA, and whose outbound policy denies the path `/denied`.
fn fetcher() -> peat_gateway_identity::Fetcher {
    peat_gateway_crypto::tls::install_provider();
    let client =
        reqwest::Client::builder().no_proxy().tls_certs_only([]).build().expect("a client");
    peat_gateway_identity::Fetcher::new(client, |url| match url.path() {
        "/denied" => Err("denied".to_owned()),
        _ => Ok(()),
    })
}
