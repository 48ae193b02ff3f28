//! Validation of the settings of sinks that write to a bucket.

use std::collections::BTreeSet;

use peat_gateway_api_types::{S3Encryption, S3Options, S3Target};
use peat_gateway_host::saved_text::trim;
use peat_gateway_net::s3_fips_url;
use peat_gateway_state::version_gates::COVERAGE_FROM;

use crate::sinks::credential_check::{aws_credential_fields, check_aws_credentials};
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::invalid::check_region;
use crate::sinks::{Invalid, Kind, NodeSettings, Server, file, server_url};

/// The region of a bucket whose options name none.
pub(super) const DEFAULT_REGION: &str = "us-east-1";
/// Maximum length of a KMS key's ID, as in the API of AWS KMS.
const KEY_ID_BYTES_MAX: usize = 2048;

impl Kind for S3Target {
    fn version(&self) -> u16 {
        COVERAGE_FROM
    }

    fn normalize(&mut self, _: &mut Option<SinkCredentials>) {
        self.sink.name = trim(&self.sink.name).to_owned();
    }

    fn check(&self, _: &NodeSettings) -> Result<(), Invalid> {
        file::check_folder(&self.sink)
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        aws_credential_fields(self.access)
    }

    fn accepts_certificates(&self) -> bool {
        endpoint(&self.bucket).starts_with("https:")
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        check_aws_credentials(self.access, credentials)
    }

    fn servers(&self) -> BTreeSet<String> {
        let origin = server_url::origin(&endpoint(&self.bucket));
        [format!("{origin} {}", self.access.aws_node_identity)].into()
    }

    /// The bucket's server is checked with the options, and is part of the stored place.
    fn hosts(&self) -> Vec<Server> {
        Vec::new()
    }

    fn request(&self) -> String {
        format!("upload to {}", self.bucket.url)
    }
}

/// Validates a sink's options against its settings.
pub(in crate::sinks) fn check_options(target: &S3Target) -> Result<(), Invalid> {
    file::check_accumulation(&target.sink)?;
    let s3 = &target.bucket;
    bucket(s3)?;
    if let Some(id) = &s3.kms_key_id {
        if !(1..=KEY_ID_BYTES_MAX).contains(&id.len()) || !id.bytes().all(|b| b.is_ascii_graphic())
        {
            return Err(Invalid::of(
                "s3/kms_key_id",
                "must be a key's ID, alias or ARN, without spaces",
            ));
        }
        if s3.sse == Some(S3Encryption::Aes256) {
            return Err(Invalid::of(
                "s3/kms_key_id",
                "requires the sse 'aws:kms' or 'aws:kms:dsse'",
            ));
        }
    }
    check_region("s3/region", s3.region.as_deref())?;
    fips_url(s3)?;
    let url = server_url::parse(&endpoint(s3), &["http", "https"]);
    url.map(drop).map_err(|invalid| Invalid::new("s3/endpoint", format!("s3.endpoint: {invalid}")))
}

/// Returns the bucket's name and the prefix, without surrounding slashes.
pub(in crate::sinks) fn bucket(s3: &S3Options) -> Result<(&str, &str), Invalid> {
    let path = s3.url.strip_prefix("s3://").unwrap_or_default().trim_end_matches('/');
    let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
    let is_segment = |text: &str| {
        !matches!(text, "" | "." | "..")
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-=".contains(&b))
    };
    let is_name = (3..=63).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b".-".contains(&b));
    if is_name && path.len() <= 256 && path.split('/').all(is_segment) {
        return Ok((name, prefix));
    }
    let why = "must be s3://bucket or s3://bucket/prefix, with a prefix of letters, digits, '.', '_', '-', '=' and '/'";
    Err(Invalid::of("s3/url", why))
}

/// Returns the bucket's URL at a FIPS endpoint, if this node must use one.
pub(super) fn fips_url(s3: &S3Options) -> Result<Option<String>, Invalid> {
    let (name, _) = bucket(s3)?;
    let region = s3.region.as_deref().unwrap_or(DEFAULT_REGION);
    s3_fips_url(name, region, s3.endpoint.as_deref())
        .map_err(|error| Invalid::new("s3/url", error.to_string()))
}

/// Whether the bucket is part of the host name. A name with a dot wouldn't match Amazon's certificate.
pub(super) fn is_virtual_hosted(s3: &S3Options) -> bool {
    let is_possible =
        s3.endpoint.is_none() && bucket(s3).is_ok_and(|(name, _)| !name.contains('.'));
    is_possible || matches!(fips_url(s3), Ok(Some(_)))
}

/// Returns the URL of the server that receives the requests.
pub(in crate::sinks) fn endpoint(s3: &S3Options) -> String {
    if let Ok(Some(url)) = fips_url(s3) {
        return url;
    }
    let region = s3.region.as_deref().unwrap_or(DEFAULT_REGION);
    match (&s3.endpoint, bucket(s3)) {
        (Some(endpoint), _) => endpoint.clone(),
        (None, Ok((name, _))) if is_virtual_hosted(s3) => {
            format!("https://{name}.s3.{region}.amazonaws.com")
        }
        (None, _) => format!("https://s3.{region}.amazonaws.com"),
    }
}
