//! Selects a request's proxy the way curl does, from `http_proxy`, `https_proxy`, `all_proxy` and `no_proxy`
//! in lowercase or uppercase. Requests to localhost never use a proxy: a remote proxy would connect to its own
//! machine instead of the gateway, and would receive the administrator's token.

use std::collections::BTreeMap;
use std::net::IpAddr;

use peat_gateway_host::saved_text::{trim, unquoted};
use reqwest::{NoProxy, Proxy, Url};

/// Every form of the local host that remains after URL normalization.
const LOCAL_HOSTS: &str = "localhost,localhost.,127.0.0.0/8,0.0.0.0,::1,::,::ffff:7f00:0/104";

/// A proxy URL is invalid. The message omits the URL, which may contain a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProxyError {
    /// A standard proxy variable is invalid.
    #[error("the variable {name} is not a valid proxy URL")]
    Variable {
        /// The variable's name, in lowercase.
        name: &'static str,
    },
    /// The webhook proxy setting is invalid.
    #[error("the setting PEAT_WEBHOOK_PROXY is not a valid proxy URL")]
    WebhookSetting,
}

/// Reads the proxies configured in the environment.
///
/// # Errors
/// A variable isn't a valid URL.
pub(crate) fn read(variables: &BTreeMap<String, String>) -> Result<Vec<Proxy>, ProxyError> {
    let direct = NoProxy::from_string(&direct(value(variables, "no_proxy").unwrap_or_default()));
    let mut proxies = Vec::new();
    for name in ["http_proxy", "https_proxy"] {
        let make = if name == "http_proxy" { Proxy::http } else { Proxy::https };
        let Some((name, url)) = named(variables, name)? else { continue };
        let proxy = make(url).map_err(|_| ProxyError::Variable { name })?;
        proxies.push(proxy.no_proxy(direct.clone()));
    }
    Ok(proxies)
}

/// Returns the hosts of the proxies configured in the environment. Invalid variables are left out.
pub fn hosts(variables: &BTreeMap<String, String>) -> Vec<String> {
    let urls = ["http_proxy", "https_proxy"].map(|name| named(variables, name).ok().flatten());
    urls.iter().flatten().filter_map(|(_, url)| url.host_str().map(str::to_owned)).collect()
}

/// Returns the proxy for HTTPS and the hosts that bypass it, for clients that are configured with
/// this pair.
///
/// # Errors
/// Same as [`read`].
#[cfg(feature = "aws-kms")]
pub fn for_https(
    variables: &BTreeMap<String, String>,
) -> Result<Option<(Url, String)>, ProxyError> {
    let proxy = named(variables, "https_proxy")?;
    let list = direct(value(variables, "no_proxy").unwrap_or_default());
    Ok(proxy.map(|(_, url)| (url, list)))
}

/// Returns the webhook proxy and its host. Only the endpoints in `no_proxy` bypass it. Localhost doesn't
/// bypass it unless listed, because a webhook proxy may front other receivers.
///
/// # Errors
/// The text isn't a valid URL.
#[cfg(feature = "webhook")]
pub fn for_webhooks(
    text: &str,
    variables: &BTreeMap<String, String>,
) -> Result<(String, Proxy), ProxyError> {
    let url = url(text).ok_or(ProxyError::WebhookSetting)?;
    let host = url.host_str().ok_or(ProxyError::WebhookSetting)?.to_owned();
    let proxy = Proxy::all(url).map_err(|_| ProxyError::WebhookSetting)?;
    let list = listed(value(variables, "no_proxy").unwrap_or_default());
    Ok((host, proxy.no_proxy(NoProxy::from_string(&list))))
}

/// Returns the proxy in a variable, falling back to `all_proxy`, along with the name of the variable used.
pub(crate) fn named(
    variables: &BTreeMap<String, String>,
    name: &'static str,
) -> Result<Option<(&'static str, Url)>, ProxyError> {
    let mut named = [name, "all_proxy"]
        .into_iter()
        .filter_map(|name| value(variables, name).map(|text| (name, text)));
    let Some((name, text)) = named.next() else { return Ok(None) };
    url(text).map(|url| Some((name, url))).ok_or(ProxyError::Variable { name })
}

/// Returns a variable by its lowercase name, falling back to uppercase. Returns `None` if it is empty.
pub(crate) fn value<'v>(variables: &'v BTreeMap<String, String>, name: &str) -> Option<&'v str> {
    let text = variables.get(name).or_else(|| variables.get(&name.to_ascii_uppercase()))?;
    Some(unquoted(trim(text))).filter(|text| !text.is_empty())
}

/// Parses a URL such as `http://proxy:3128`. The scheme is optional.
pub(crate) fn url(text: &str) -> Option<Url> {
    let url =
        if text.contains("://") { Url::parse(text) } else { Url::parse(&format!("http://{text}")) };
    url.ok().filter(Url::has_host)
}

/// Returns the hosts that bypass the proxy, in the client's syntax.
pub(crate) fn direct(list: &str) -> String {
    LOCAL_HOSTS.to_owned() + &listed(list)
}

/// Converts a host list to the client's syntax, with a comma before each entry.
fn listed(list: &str) -> String {
    let mut direct = String::new();
    for entry in list.split([',', ';', ' ', '\t', '\n']).map(|entry| unquoted(trim(entry))) {
        match host(entry) {
            None => {}
            Some("*") => direct.push_str(",*,0.0.0.0/0,::/0"),
            // A trailing dot refers to the same host.
            Some(host) => direct.push_str(&format!(",{host},{host}.")),
        }
    }
    direct
}

/// Returns an entry's host, network or domain, without any port, scheme, brackets or leading wildcard.
fn host(entry: &str) -> Option<&str> {
    let entry = entry.split_once("://").map_or(entry, |(_, rest)| rest);
    let entry = entry.strip_prefix("*.").unwrap_or(entry);
    let host = match entry.strip_prefix('[') {
        Some(rest) => rest.split(']').next()?,
        // The colons in a bare IPv6 address don't introduce a port.
        None if entry.split('/').next()?.parse::<IpAddr>().is_ok() => entry,
        None => entry.split(':').next()?,
    };
    (!host.is_empty()).then_some(host)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use axum::Router;
    use tokio::net::TcpListener;

    use super::*;

    fn variables(given: &[(&str, &str)]) -> BTreeMap<String, String> {
        given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    /// Serves this response to every client, as either an origin server or a proxy.
    async fn serve(response: &'static str) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Router::new().fallback(move || std::future::ready(response));
        tokio::spawn(async move { axum::serve(listener, router).await });
        address
    }

    #[tokio::test]
    async fn localhost_and_no_proxy_hosts_bypass_the_proxy() {
        peat_gateway_crypto::tls::install_provider();
        let proxy = serve("by the proxy").await;
        let server = serve("directly").await;
        let get = async |given: &[(&str, &str)], host: &str| {
            let mut client = reqwest::Client::builder().no_proxy();
            for name in ["gw.example", "a.gw.example", "gw.example.", "notgw.example"] {
                client = client.resolve(name, server);
            }
            for proxy in read(&variables(given)).unwrap() {
                client = client.proxy(proxy);
            }
            let url = format!("http://{host}:{}/", server.port());
            client.build().unwrap().get(url).send().await.unwrap().text().await.unwrap()
        };
        let by = proxy.to_string();
        let by = by.as_str();
        for name in ["http_proxy", "HTTP_PROXY", "all_proxy"] {
            for own in ["127.0.0.1", "localhost"] {
                assert_eq!(get(&[(name, by)], own).await, "directly", "{name}, {own}");
            }
            assert_eq!(get(&[(name, by)], "gw.example").await, "by the proxy", "{name}");
        }
        for list in [
            "gw.example",
            ".gw.example",
            "*.gw.example",
            "a b gw.example",
            "a, GW.example ,b",
            "gw.example:443",
            "*",
        ] {
            let given = [("http_proxy", by), ("no_proxy", list)];
            for host in ["gw.example", "a.gw.example", "gw.example."] {
                assert_eq!(get(&given, host).await, "directly", "{list}, {host}");
            }
            let other = if list == "*" { "directly" } else { "by the proxy" };
            assert_eq!(get(&given, "notgw.example").await, other, "{list}");
        }
        assert_eq!(get(&[("http_proxy", "")], "gw.example").await, "directly");
    }

    #[test]
    fn addresses_and_networks_are_parsed_with_and_without_brackets_and_ports() {
        for (entry, named) in [
            ("10.0.0.0/8", "10.0.0.0/8"),
            ("10.0.0.1:8080", "10.0.0.1"),
            ("[2001:db8::1]:443", "2001:db8::1"),
            ("2001:db8::1", "2001:db8::1"),
            ("2001:db8::/32", "2001:db8::/32"),
            ("https://gw.example:443", "gw.example"),
        ] {
            assert_eq!(host(entry), Some(named));
        }
    }

    #[test]
    fn invalid_proxy_url_is_rejected_without_revealing_it() {
        let error =
            read(&variables(&[("https_proxy", "http://user:canary@:0")])).unwrap_err().to_string();
        assert!(error.contains("https_proxy") && !error.contains("canary"), "{error}");
    }
}
