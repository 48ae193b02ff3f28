//! Amazon S3's FIPS endpoints, which `AWS_USE_FIPS_ENDPOINT` selects in AWS's own tools.

use peat_gateway_host::environment::{Environment, Process};
use peat_gateway_host::saved_text::{trim, unquoted};

/// The bucket can't be reached through a FIPS endpoint.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "Amazon S3's FIPS endpoints need the bucket in the host name, where a name with a dot doesn't match their \
     certificate; use a bucket without a dot in its name"
)]
pub struct DottedBucket;

/// Returns the bucket's own URL at a FIPS endpoint, because those accept no path-style requests. That applies if
/// `endpoint` is such an endpoint, or if there is none and the variable is `true`. Returns `None` otherwise.
///
/// # Errors
/// It applies, and the bucket's name has a dot.
pub fn s3_fips_url(
    bucket: &str,
    region: &str,
    endpoint: Option<&str>,
) -> Result<Option<String>, DottedBucket> {
    let variables = Process.variables();
    let variable = variables.get("AWS_USE_FIPS_ENDPOINT").map_or("", String::as_str);
    url(bucket, region, endpoint, variable)
}

fn url(
    bucket: &str,
    region: &str,
    endpoint: Option<&str>,
    variable: &str,
) -> Result<Option<String>, DottedBucket> {
    let host = match endpoint.map(|url| url.strip_prefix("https://s3-fips.")) {
        Some(Some(domain)) => format!("s3-fips.{}", domain.trim_end_matches('/')),
        None if unquoted(trim(variable)).eq_ignore_ascii_case("true") => {
            format!("s3-fips.{region}.amazonaws.com")
        }
        Some(None) | None => return Ok(None),
    };
    if bucket.contains('.') {
        Err(DottedBucket)
    } else {
        Ok(Some(format!("https://{bucket}.{host}")))
    }
}

#[cfg(test)]
mod tests {
    use super::{DottedBucket, url};

    #[test]
    fn a_fips_endpoint_is_always_virtual_hosted_and_never_replaces_another_server() {
        let expected = Ok(Some("https://b.s3-fips.us-gov-west-1.amazonaws.com".to_owned()));
        for variable in ["true", "TRUE", " True\r"] {
            assert_eq!(url("b", "us-gov-west-1", None, variable), expected);
        }
        let named = Some("https://s3-fips.us-gov-west-1.amazonaws.com/");
        assert_eq!(url("b", "us-east-1", named, ""), expected);
        assert_eq!(url("b", "us-east-1", None, "false"), Ok(None));
        assert_eq!(url("a.b", "us-east-1", Some("https://minio.example"), "true"), Ok(None));
        assert_eq!(url("a.b", "us-east-1", None, "true"), Err(DottedBucket));
    }
}
