//! Takes the place of `bucket::files` in a build without the feature `s3`.

use std::io;

use peat_gateway_config::BucketUrl;

use super::unsupported;
use crate::side_file::SideFile;

pub(crate) fn list(_: &BucketUrl) -> io::Result<Vec<SideFile>> {
    Err(unsupported())
}

pub(crate) fn read(_: &BucketUrl, _: &str) -> io::Result<Vec<u8>> {
    Err(unsupported())
}

pub(crate) fn write(_: &BucketUrl, _: &str, _: &[u8]) -> io::Result<()> {
    Err(unsupported())
}
