//! Parses the URL of a place in an S3-compatible bucket.

use std::fmt;
use std::path::Path;

use reqwest::Url;

/// `s3://BUCKET/PATH`, optionally with `region`, `endpoint`, `sse` and `kms_key_id` in the query. It never contains a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BucketUrl {
    /// The bucket's name.
    pub bucket: String,
    /// An object or a prefix, without slashes at either end.
    pub path: String,
    /// The bucket's region, unless the environment decides.
    pub region: Option<String>,
    /// The URL of the server, unless the environment decides.
    pub endpoint: Option<String>,
    /// The server-side encryption to request: `AES256`, `aws:kms` or `aws:kms:dsse`.
    pub sse: Option<String>,
    /// The KMS key for server-side encryption.
    pub kms_key_id: Option<String>,
}

/// A location isn't a valid S3 URL. The message doesn't repeat it, in case it has a secret.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum BucketUrlError {
    #[error("the scheme {0}:// isn't supported; use a local path or s3://BUCKET/PREFIX")]
    Scheme(String),
    #[error(
        "the URL must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
    )]
    Credentials,
    #[error(
        "the URL must be s3://BUCKET/PREFIX, with only letters, digits, '-', '_', '.' and '=' in names"
    )]
    Name,
    #[error("the URL has no bucket; use s3://BUCKET/PREFIX")]
    NoBucket,
    #[error(
        "the URL's query takes only region=REGION, endpoint=https://HOST:PORT, sse=AES256|aws:kms|aws:kms:dsse and \
         kms_key_id=KEY"
    )]
    Query,
    #[error("kms_key_id requires sse=aws:kms or sse=aws:kms:dsse")]
    KeyWithoutKms,
}

impl BucketUrl {
    /// Parses a location. Returns `None` for a local path.
    ///
    /// # Errors
    /// The location looks like a URL, but isn't a valid S3 URL.
    pub fn parse(location: &Path) -> Result<Option<Self>, BucketUrlError> {
        let text = location.to_string_lossy();
        let is_scheme = |scheme: &str| {
            scheme.starts_with(|first: char| first.is_ascii_alphabetic())
                && scheme.chars().all(|one| one.is_ascii_alphanumeric() || "+-.".contains(one))
        };
        let Some((scheme, rest)) = text.split_once(":/").filter(|(scheme, _)| is_scheme(scheme))
        else {
            return Ok(None);
        };
        if !scheme.eq_ignore_ascii_case("s3") {
            return Err(BucketUrlError::Scheme(scheme.to_owned()));
        }
        let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
        // A script appends a backup's name to the configured URL, whether or not that has a query.
        let (query, name) = match query.rsplit_once('/') {
            Some((query, name)) if name.starts_with("peat-") && name.ends_with(".enc") => {
                (query, name)
            }
            _ => (query, ""),
        };
        if place.contains('@') {
            return Err(BucketUrlError::Credentials);
        }
        let mut segments = place.split('/').chain([name]).filter(|segment| !segment.is_empty());
        let is_plain = |name: &str| {
            !matches!(name, "" | "." | "..")
                && name.chars().all(|one| one.is_ascii_alphanumeric() || "-_.=".contains(one))
        };
        if !place.starts_with('/') || !segments.clone().all(is_plain) {
            return Err(BucketUrlError::Name);
        }
        let bucket = segments.next().ok_or(BucketUrlError::NoBucket)?.to_owned();
        let mut url = Self {
            bucket,
            path: segments.collect::<Vec<_>>().join("/"),
            region: None,
            endpoint: None,
            sse: None,
            kms_key_id: None,
        };
        let query = Url::parse(&format!("s3:?{query}")).map_err(|_| BucketUrlError::Query)?;
        for (name, value) in query.query_pairs() {
            match &*name.to_ascii_lowercase() {
                "region" if is_plain(&value) => url.region = Some(value.to_ascii_lowercase()),
                "endpoint" if is_endpoint(&value) => {
                    url.endpoint = Some(value.trim_end_matches('/').to_owned())
                }
                "sse" if encryption(&value).is_some() => url.sse = encryption(&value),
                "kms_key_id" if is_key_id(&value) => url.kms_key_id = Some(value.into_owned()),
                _ => return Err(BucketUrlError::Query),
            }
        }
        if url.kms_key_id.is_some() && url.sse.as_deref() == Some("AES256") {
            return Err(BucketUrlError::KeyWithoutKms);
        }
        Ok(Some(url))
    }
}

fn encryption(text: &str) -> Option<String> {
    let mut names = ["AES256", "aws:kms", "aws:kms:dsse"].into_iter();
    names.find(|name| name.eq_ignore_ascii_case(text)).map(str::to_owned)
}

fn is_key_id(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn is_endpoint(text: &str) -> bool {
    !text.contains(['@', '?', '#'])
        && Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}

impl fmt::Display for BucketUrl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "s3://{}/{}", self.bucket, self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Option<BucketUrl>, BucketUrlError> {
        BucketUrl::parse(Path::new(text))
    }

    #[test]
    fn location_is_a_path_a_bucket_or_an_error() {
        for path in ["/backups", "backups", "./s3://b", "/mnt/a:/b", "c:d"] {
            assert_eq!(parse(path), Ok(None), "{path}");
        }
        for url in ["s3://b/x/y", "S3://b/x/y/", "s3://b//x/y?"] {
            assert_eq!(parse(url).unwrap().unwrap().to_string(), "s3://b/x/y");
        }
        let url = parse("s3://b?region=EU-west-1&endpoint=http://store:9000/").unwrap().unwrap();
        assert_eq!(url.region.as_deref(), Some("eu-west-1"));
        assert_eq!((url.path.as_str(), url.endpoint.as_deref()), ("", Some("http://store:9000")));
        let url = parse("s3://b?sse=AWS:KMS&kms_key_id=alias/a").unwrap().unwrap();
        assert_eq!(
            (url.sse.unwrap(), url.kms_key_id.unwrap()),
            ("aws:kms".into(), "alias/a".into())
        );
        for query in ["region=eu-west-1", "endpoint=http://store:9000", "kms_key_id=alias/a"] {
            assert_eq!(
                parse(&format!("s3://b/x?{query}/peat-1.enc")),
                parse(&format!("s3://b/x/peat-1.enc?{query}"))
            );
        }
        for wrong in [
            "gs://b/canary",
            "file:///canary",
            "https://canary",
            "s3:/canary",
            "s3://",
            "s3://k:canary@b",
            "s3://b/../canary",
            "s3://b?secret=canary",
            "s3://b?sse=canary",
            "s3://b?sse=AES256&kms_key_id=canary",
            "s3://b?endpoint=canary",
            "s3://b?endpoint=https://k:canary@h",
        ] {
            assert!(!parse(wrong).unwrap_err().to_string().contains("canary"), "{wrong}");
        }
    }
}
