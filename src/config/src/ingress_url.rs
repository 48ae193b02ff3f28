//! The ingress's NATS URL, whose parameters select and limit its stream.

/// Minimum value of `max_bytes`. A smaller stream couldn't hold one command of NATS's default maximum size.
const STREAM_BYTES_MIN: i64 = 1 << 20;

/// The parts of `nats://host:4222?domain=hub&max_bytes=1073741824`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct IngressUrl {
    /// The comma-separated servers.
    pub servers: String,
    /// The JetStream domain that has the stream.
    pub domain: Option<String>,
    /// The maximum size of the stream, if it has to be created.
    pub max_bytes: Option<i64>,
}

/// A parameter of the URL is invalid. The message repeats nothing from the URL, which may contain a password.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum IngressUrlError {
    #[error("domain must be letters, digits, '_' and '-'")]
    Domain,
    #[error("max_bytes must be a number of bytes, at least {STREAM_BYTES_MIN}")]
    MaxBytes,
    #[error("the only parameters are domain and max_bytes, after the last server")]
    UnknownParameter,
}

impl IngressUrl {
    /// Splits a URL.
    ///
    /// # Errors
    /// A parameter is unknown or invalid.
    pub fn parse(url: &str) -> Result<Self, IngressUrlError> {
        // A password may contain a question mark.
        let split = url.rsplit_once('?').filter(|(_, parameters)| !parameters.contains('@'));
        let (servers, parameters) = split.unwrap_or((url, ""));
        let mut parsed = Self { servers: servers.to_owned(), ..Self::default() };
        let is_name = |text: &str| {
            !text.is_empty()
                && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b))
        };
        for parameter in parameters.split('&').map(str::trim).filter(|one| !one.is_empty()) {
            match parameter.split_once('=') {
                Some(("domain", name)) if is_name(name) => parsed.domain = Some(name.to_owned()),
                Some(("domain", _)) => return Err(IngressUrlError::Domain),
                Some(("max_bytes", bytes)) => {
                    let bytes = bytes.parse().ok().filter(|bytes| *bytes >= STREAM_BYTES_MIN);
                    parsed.max_bytes = Some(bytes.ok_or(IngressUrlError::MaxBytes)?);
                }
                _ => return Err(IngressUrlError::UnknownParameter),
            }
        }
        Ok(parsed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_follow_the_last_server_and_a_password_is_not_one() {
        let parsed =
            IngressUrl::parse("nats://a:1,nats://b:2?domain=hub&max_bytes=2000000").unwrap();
        assert_eq!(parsed.servers, "nats://a:1,nats://b:2");
        assert_eq!((parsed.domain.as_deref(), parsed.max_bytes), (Some("hub"), Some(2_000_000)));
        assert_eq!(IngressUrl::parse("nats://u:wh?y@a").unwrap().servers, "nats://u:wh?y@a");
        for (parameters, named) in
            [("domain=a.b", "domain"), ("max_bytes=1GiB", "bytes"), ("token=x", "only")]
        {
            let why = IngressUrl::parse(&format!("nats://a?{parameters}")).unwrap_err();
            assert!(why.to_string().contains(named), "{why}");
        }
    }
}
