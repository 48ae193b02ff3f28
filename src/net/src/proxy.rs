//! Chooses a request's proxy as curl does, by `http_proxy`, `https_proxy`, `all_proxy` and
//! `no_proxy` in either case. Requests to this machine never use a proxy: a remote proxy would look
//! for the gateway on its own machine, and get the administrator's token.

use std::collections::BTreeMap;
use std::net::IpAddr;

use peat_gateway_cluster::saved_text::{trim, unquoted};
use reqwest::{NoProxy, Proxy, Url};

/// This machine, in every spelling that a URL keeps.
const OWN: &str = "localhost,localhost.,127.0.0.0/8,0.0.0.0,::1,::,::ffff:7f00:0/104";

/// Reads the proxies that the environment names.
///
/// # Errors
/// A variable is no URL. The message leaves out the value, which may hold a password.
pub(crate) fn read(variables: &BTreeMap<String, String>) -> Result<Vec<Proxy>, String> {
    let direct = NoProxy::from_string(&direct(value(variables, "no_proxy").unwrap_or_default()));
    let mut proxies = Vec::new();
    for name in ["http_proxy", "https_proxy"] {
        let make = if name == "http_proxy" { Proxy::http } else { Proxy::https };
        let Some((name, url)) = named(variables, name)? else { continue };
        let proxy = make(url).map_err(|_| no_url(name))?;
        proxies.push(proxy.no_proxy(direct.clone()));
    }
    Ok(proxies)
}

/// Returns the proxy for HTTPS and the hosts that bypass it, for clients that are configured with
/// this pair.
///
/// # Errors
/// As [`read`].
#[cfg(feature = "aws-kms")]
pub fn for_https(variables: &BTreeMap<String, String>) -> Result<Option<(Url, String)>, String> {
    let proxy = named(variables, "https_proxy")?;
    let list = direct(value(variables, "no_proxy").unwrap_or_default());
    Ok(proxy.map(|(_, url)| (url, list)))
}

/// Returns the host of the proxy for webhooks, and the proxy itself. `no_proxy` names the endpoints that are asked
/// directly, this machine's own among them: a proxy for webhooks may well stand in front of other receivers.
///
/// # Errors
/// The text is no URL. The message leaves out the text, which may hold a password.
#[cfg(feature = "webhook")]
pub fn for_webhooks(
    text: &str,
    variables: &BTreeMap<String, String>,
) -> Result<(String, Proxy), String> {
    let unusable = || "the setting PEAT_WEBHOOK_PROXY holds no URL of a proxy".to_owned();
    let url = url(text).ok_or_else(unusable)?;
    let host = url.host_str().ok_or_else(unusable)?.to_owned();
    let proxy = Proxy::all(url).map_err(|_| unusable())?;
    let list = listed(value(variables, "no_proxy").unwrap_or_default());
    Ok((host, proxy.no_proxy(NoProxy::from_string(&list))))
}

/// Returns the proxy that a variable names, or else the one for everything, and which variable it was.
fn named<'n>(
    variables: &BTreeMap<String, String>,
    name: &'n str,
) -> Result<Option<(&'n str, Url)>, String> {
    let mut named = [name, "all_proxy"]
        .into_iter()
        .filter_map(|name| value(variables, name).map(|text| (name, text)));
    let Some((name, text)) = named.next() else { return Ok(None) };
    url(text).map(|url| Some((name, url))).ok_or_else(|| no_url(name))
}

fn no_url(name: &str) -> String {
    format!("the variable {name} holds no URL of a proxy")
}

/// Returns a variable in small letters, else in capitals; `None` where it is empty.
fn value<'v>(variables: &'v BTreeMap<String, String>, name: &str) -> Option<&'v str> {
    let text = variables.get(name).or_else(|| variables.get(&name.to_ascii_uppercase()))?;
    Some(unquoted(trim(text))).filter(|text| !text.is_empty())
}

/// Reads `http://proxy:3128`, or without the scheme.
fn url(text: &str) -> Option<Url> {
    let url =
        if text.contains("://") { Url::parse(text) } else { Url::parse(&format!("http://{text}")) };
    url.ok().filter(Url::has_host)
}

/// Returns the hosts that bypass the proxy, in the client's syntax.
fn direct(list: &str) -> String {
    OWN.to_owned() + &listed(list)
}

/// Returns a list of hosts as the client takes it, each behind a comma.
fn listed(list: &str) -> String {
    let mut direct = String::new();
    for entry in list.split([',', ';', ' ', '\t', '\n']).map(|entry| unquoted(trim(entry))) {
        match host(entry) {
            None => {}
            Some("*") => direct.push_str(",*,0.0.0.0/0,::/0"),
            // A host is the same with a dot at its end.
            Some(host) => direct.push_str(&format!(",{host},{host}.")),
        }
    }
    direct
}

/// Returns the host, network or domain of an entry, without port, scheme, brackets and the asterisk before a domain.
fn host(entry: &str) -> Option<&str> {
    let entry = entry.split_once("://").map_or(entry, |(_, rest)| rest);
    let entry = entry.strip_prefix("*.").unwrap_or(entry);
    let host = match entry.strip_prefix('[') {
        Some(rest) => rest.split(']').next()?,
        // An IPv6 address has colons without a port behind the last one.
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

    /// Serves this answer to every client, as a host or as a proxy.
    async fn serve(answer: &'static str) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Router::new().fallback(move || std::future::ready(answer));
        tokio::spawn(async move { axum::serve(listener, router).await });
        address
    }

    #[tokio::test]
    async fn this_machine_and_what_no_proxy_names_is_asked_directly() {
        drop(rustls::crypto::ring::default_provider().install_default());
        let (proxy, server) = (serve("by the proxy").await, serve("directly").await);
        let ask = async |given: &[(&str, &str)], host: &str| {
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
                assert_eq!(ask(&[(name, by)], own).await, "directly", "{name}, {own}");
            }
            assert_eq!(ask(&[(name, by)], "gw.example").await, "by the proxy", "{name}");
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
                assert_eq!(ask(&given, host).await, "directly", "{list}, {host}");
            }
            let other = if list == "*" { "directly" } else { "by the proxy" };
            assert_eq!(ask(&given, "notgw.example").await, other, "{list}");
        }
        assert_eq!(ask(&[("http_proxy", "")], "gw.example").await, "directly");
    }

    #[test]
    fn addresses_and_networks_are_named_with_and_without_brackets_and_ports() {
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
    fn what_is_no_proxy_is_refused_without_being_shown() {
        let refused = read(&variables(&[("https_proxy", "http://user:canary@:0")])).unwrap_err();
        assert!(refused.contains("https_proxy") && !refused.contains("canary"), "{refused}");
    }
}
