//! Selects the proxy for a server that a tenant has named. The outbound policy has to know whether there is one.

use std::collections::BTreeMap;

use hyper_util::client::proxy::matcher::Matcher;
use reqwest::Url;

use crate::proxy::{self, ProxyError};

/// Returns the proxy for a URL: `webhook_proxy` if it is set, and otherwise that of the standard variables. Returns `None`
/// for localhost and the hosts in `no_proxy`.
///
/// # Errors
/// The proxy's URL is invalid.
pub fn proxy_for(
    url: &Url,
    webhook_proxy: Option<&str>,
    variables: &BTreeMap<String, String>,
) -> Result<Option<Url>, ProxyError> {
    // The matcher is the one that reqwest uses. Only its exceptions matter here.
    let direct = proxy::direct(proxy::value(variables, "no_proxy").unwrap_or_default());
    let matcher = Matcher::builder().all("http://proxy").no(direct).build_lossy();
    if url.as_str().parse().is_ok_and(|uri| matcher.intercept(&uri).is_none()) {
        return Ok(None);
    }
    if let Some(text) = webhook_proxy {
        return proxy::url(text).map(Some).ok_or(ProxyError::WebhookSetting);
    }
    let name = if url.scheme() == "https" { "https_proxy" } else { "http_proxy" };
    Ok(proxy::named(variables, name)?.map(|(_, proxy)| proxy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn webhook_proxy_comes_first_and_exceptions_apply_to_both() {
        let variables = [("HTTPS_PROXY", "standard:1"), ("no_proxy", ".inside.test, 10.0.0.0/8")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let host = |url: &str, webhook| {
            let proxy = proxy_for(&url.parse().unwrap(), webhook, &variables).unwrap();
            proxy.and_then(|proxy| proxy.host_str().map(str::to_owned))
        };
        assert_eq!(host("https://objects.test", None).unwrap(), "standard");
        assert_eq!(host("https://objects.test", Some("filter:2")).unwrap(), "filter");
        assert_eq!(host("http://objects.test", None), None);
        for url in
            ["https://s3.inside.test", "https://10.1.2.3", "https://localhost", "https://[::1]"]
        {
            assert_eq!([host(url, None), host(url, Some("filter:2"))], [None, None], "{url}");
        }
    }
}
