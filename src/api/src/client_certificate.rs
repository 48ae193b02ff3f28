//! The certificates that a client presented in the TLS handshake, with this node or with a trusted proxy.

use std::sync::Arc;

use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_control::{Error, Kind};
use peat_gateway_identity::certificate::read_chain;
use percent_encoding::percent_decode_str;
use rustls::pki_types::CertificateDer;

const MALFORMED: &str = "it doesn't contain a certificate in the expected format";

type Chain = Vec<CertificateDer<'static>>;

/// A request extension with the client's certificate chain, leaf first. The handshake only proves that the
/// client has the private key; an identity provider decides whether the chain is trusted.
#[derive(Clone, Debug, Default)]
pub(super) struct ClientChain(pub(super) Arc<[CertificateDer<'static>]>);

/// Sets the chain of a trusted proxy's request to the one in the header `name`. The chain from the handshake is
/// dropped, because it identifies the proxy.
pub(super) fn use_forwarded(parts: &mut Parts, name: &HeaderName) -> Result<(), Error> {
    parts.extensions.remove::<ClientChain>();
    let chain = forwarded(&parts.headers, name).map_err(|why| {
        let detail = format!("failed to read the proxy's header {name}: {why}");
        Error::new(Kind::Unauthenticated, "proof_refused", detail)
    })?;
    if !chain.is_empty() {
        parts.extensions.insert(ClientChain(chain.into()));
    }
    Ok(())
}

fn forwarded(headers: &HeaderMap, name: &HeaderName) -> Result<Chain, &'static str> {
    let values = |name: &str| -> Result<Vec<&str>, _> {
        headers.get_all(name).iter().map(|value| value.to_str().map_err(|_| MALFORMED)).collect()
    };
    let mut found = match name.as_str() {
        // A subject in this header can contain any characters.
        "x-forwarded-client-cert" => {
            let all = headers.get_all(name).iter();
            let all = all.map(|value| envoy(&String::from_utf8_lossy(value.as_bytes())));
            all.collect::<Result<Vec<_>, _>>()?.concat()
        }
        other => values(other)?.into_iter().map(str::to_owned).collect(),
    };
    // A proxy that appends to a client's header would otherwise let the client choose whose certificate counts.
    if found.len() > 1 {
        return Err(
            "it has several clients' certificates; the proxy must replace the header, not append to it",
        );
    }
    let Some(value) = found.pop().filter(|value| !value.is_empty()) else { return Ok(Vec::new()) };
    if name == "client-cert" {
        let issuers = values("client-cert-chain")?;
        let issuers = issuers.iter().flat_map(|list| list.split(','));
        let all = [value.as_str()].into_iter().chain(issuers.filter(|one| !one.trim().is_empty()));
        return all.map(byte_sequence).collect();
    }
    // Unlike in a form, a plus sign stands for itself.
    let pem = percent_decode_str(&value).decode_utf8().map_err(|_| MALFORMED)?;
    read_chain(&pem).map_err(|_| MALFORMED)
}

/// Parses a certificate of RFC 9440: base64 between colons.
fn byte_sequence(text: &str) -> Result<CertificateDer<'static>, &'static str> {
    let base64 = text.trim().strip_prefix(':').and_then(|rest| rest.strip_suffix(':'));
    base64.and_then(|base64| STANDARD.decode(base64).ok()).map(Into::into).ok_or(MALFORMED)
}

/// Returns the URL-encoded PEM of each element of Envoy's header that has any. An Istio sidecar appends an element
/// without a certificate, which describes the previous proxy.
fn envoy(header: &str) -> Result<Vec<String>, &'static str> {
    let mut found = Vec::new();
    for element in split_outside_quotes(header, ',')? {
        let pairs = split_outside_quotes(element, ';')?;
        let values = |wanted: &str| -> Vec<&str> {
            let pairs = pairs.iter().filter_map(|pair| pair.split_once('='));
            let named = pairs.filter(|(key, _)| key.trim().eq_ignore_ascii_case(wanted));
            named.map(|(_, value)| value.trim().trim_matches('"')).collect()
        };
        // Envoy doesn't quote a certificate's URI and DNS names, so a name that contains a separator adds a pair.
        match (&values("Cert")[..], &values("Chain")[..]) {
            ([], []) => {}
            ([one], []) | ([], [one]) => found.push((*one).to_owned()),
            ([leaf], [chain]) if chain.starts_with(leaf) => found.push((*chain).to_owned()),
            _ => return Err("it has conflicting Cert and Chain values"),
        }
    }
    Ok(found)
}

fn split_outside_quotes(text: &str, separator: char) -> Result<Vec<&str>, &'static str> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let is_separator = |character: char| {
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        character == separator && !is_quoted
    };
    let parts = text.split(is_separator).collect();
    if is_quoted { Err("it has an unclosed quote") } else { Ok(parts) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns URL-encoded PEM in which, as from AWS, only spaces and newlines are escaped.
    fn pem(base64: &str) -> String {
        format!("-----BEGIN%20CERTIFICATE-----%0A{base64}%0A-----END%20CERTIFICATE-----%0A")
    }

    /// Returns the chain in base64. The first header is the configured one.
    fn read(headers: &[(&'static str, &str)]) -> Result<Vec<String>, &'static str> {
        let header = |(name, value): &(&'static str, &str)| {
            (HeaderName::from_static(name), value.parse().expect("a header value"))
        };
        let chain = forwarded(&headers.iter().map(header).collect(), &header(&headers[0]).0)?;
        Ok(chain.iter().map(|der| STANDARD.encode(der)).collect())
    }

    #[test]
    fn each_proxys_format_is_read_and_an_ambiguous_header_is_rejected() {
        const ENVOY: &str = "x-forwarded-client-cert";
        let leaf = pem("a+/A");
        let ca = pem("caca");
        let sidecar = r#"By=spiffe://a;Hash=00;Subject="CN=\"x\";Cert=y,O=z";URI=spiffe://b"#;
        for headers in [
            [("x-amzn-mtls-clientcert", format!("{leaf}{ca}")), ("client-cert", ":caca:".into())],
            [("client-cert", ":a+/A:".into()), ("client-cert-chain", ":caca:".into())],
            [
                (ENVOY, format!(r#"Hash=1;Cert="{leaf}";Chain="{leaf}{ca}""#)),
                (ENVOY, sidecar.into()),
            ],
            [(ENVOY, format!(r#"chain="{leaf}{ca}",{sidecar}"#)), ("ssl-client-cert", ca.clone())],
        ] {
            let headers = headers.each_ref().map(|(name, value)| (*name, value.as_str()));
            assert_eq!(read(&headers).unwrap(), ["a+/A", "caca"], "{headers:?}");
        }
        for none in [(ENVOY, sidecar), ("ssl-client-cert", "")] {
            assert!(read(&[none]).unwrap().is_empty());
        }
        for value in [
            format!(r#"Cert="{ca}",Cert="{leaf}""#),
            format!(r#"Cert="{leaf}";URI=a;Chain={ca}"#),
            format!(r#"Cert="{leaf}";DNS=a;Cert={ca}"#),
            format!(r#"Cert="{ca}";Subject=",Cert="{leaf}""#),
            "Cert=nothing".to_owned(),
        ] {
            assert!(read(&[(ENVOY, &value)]).is_err(), "{value}");
        }
        assert!(read(&[("ssl-client-cert", &ca), ("ssl-client-cert", &leaf)]).is_err());
        assert!(read(&[("client-cert", ":caca:, :a+/A:")]).is_err());
    }
}
