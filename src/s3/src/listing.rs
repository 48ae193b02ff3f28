//! Removes from a listing the keys that `object_store` can't represent.
//!
//! S3 treats keys as opaque, so anyone can store `backups//note.txt`. The library fails a whole listing for one such key.
//! The gateway never writes one.

use object_store::client::{HttpError, HttpRequest, HttpResponse};
use object_store::path::Path;
use serde::{Deserialize, Serialize};

/// The parts of a `ListObjectsV2` response that the gateway reads. It has no use for common prefixes.
#[derive(Deserialize, Serialize)]
#[serde(rename = "ListBucketResult", rename_all = "PascalCase")]
struct Page {
    #[serde(default)]
    contents: Vec<Object>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_continuation_token: Option<String>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Object {
    key: String,
    size: u64,
    last_modified: String,
}

/// Whether the request is a `ListObjectsV2`.
pub(crate) fn is_listing(request: &HttpRequest) -> bool {
    request.uri().query().unwrap_or_default().split('&').any(|pair| pair == "list-type=2")
}

/// Filters a successful response. A body that isn't a listing is left for the library to report.
pub(crate) async fn filter(response: HttpResponse) -> Result<HttpResponse, HttpError> {
    let (head, body) = response.into_parts();
    let body = body.bytes().await?;
    let body = without_odd_keys(&body).map_or_else(|| body.into(), Into::into);
    Ok(HttpResponse::from_parts(head, body))
}

fn without_odd_keys(body: &[u8]) -> Option<String> {
    let mut page: Page = quick_xml::de::from_reader(body).ok()?;
    // Parsing also removes a leading or trailing slash, after which the path would name another object.
    page.contents.retain(|one| Path::parse(&one.key).is_ok_and(|path| path.as_ref() == one.key));
    quick_xml::se::to_string(&page).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(key: &str) -> String {
        format!(
            "<Contents><Key>{key}</Key><Size>1</Size><LastModified>2027-01-01T00:00:00Z</LastModified></Contents>"
        )
    }

    #[test]
    fn odd_keys_and_prefixes_are_dropped_and_everything_else_is_kept() {
        let token = "<NextContinuationToken>a//b&amp;c</NextContinuationToken>";
        let page = |between: &str| {
            let objects = [object("b/one"), object("b/t&amp;wo")].join(between);
            format!("<ListBucketResult>{objects}{token}</ListBucketResult>")
        };
        let keys = ["b//note", "b/..", "b/.", "b/", "/b", "b/a\tb", "b/a&#x1;b", "b/a&#10;b"];
        let prefix = "<CommonPrefixes><Prefix>b//</Prefix></CommonPrefixes>".to_owned();
        for odd in keys.map(object).into_iter().chain([prefix]) {
            assert_eq!(without_odd_keys(page(&odd).as_bytes()), Some(page("")), "{odd}");
        }
    }
}
