//! Lists, reads and writes small objects under a prefix. Every function blocks.

use std::io::{self, Read as _};

use object_store::ObjectMeta;
use peat_gateway_config::BucketUrl;
use tokio_util::sync::CancellationToken;

use super::client::Client;
use crate::side_file::SideFile;

pub(crate) fn list(url: &BucketUrl) -> io::Result<Vec<SideFile>> {
    let describe = |object: ObjectMeta| {
        let name = object.location.filename()?.to_owned();
        let modified_at = object.last_modified.timestamp_millis().unsigned_abs();
        let version = format!("{modified_at} {} {:?}", object.size, object.e_tag);
        Some(SideFile { name, modified_at, version })
    };
    Ok(Client::new(url, CancellationToken::new())?
        .list()?
        .into_iter()
        .filter_map(describe)
        .collect())
}

pub(crate) fn read(url: &BucketUrl, name: &str) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    Client::new(url, CancellationToken::new())?.download(name)?.read_to_end(&mut content)?;
    Ok(content)
}

pub(crate) fn write(url: &BucketUrl, name: &str, content: &[u8]) -> io::Result<()> {
    Client::new(url, CancellationToken::new())?.upload(name, |to| to.write_all(content))
}
