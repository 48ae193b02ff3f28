//! Takes the place of `bucket` in a build without the feature `s3`.

pub(super) mod files;

use std::io::{self, Read};

use peat_gateway_config::BucketUrl;
use peat_gateway_host::missing_feature::missing_feature;
use peat_gateway_keys::Keyring;

use super::BackupFile;
use super::save::{Job, Saved};

fn unsupported() -> io::Error {
    io::Error::other(format!("a bucket {}", missing_feature("s3")))
}

pub(super) fn list(_: &BucketUrl, _: &Job) -> io::Result<Vec<BackupFile>> {
    Err(unsupported())
}

pub(super) fn save(_: &BucketUrl, _: &Keyring, _: Job) -> io::Result<(Saved, Vec<BackupFile>)> {
    Err(unsupported())
}

pub(super) fn open<T>(
    _: &BucketUrl,
    _: impl FnOnce(&str, &mut dyn Read) -> io::Result<T>,
) -> io::Result<T> {
    Err(unsupported())
}
