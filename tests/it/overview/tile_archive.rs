//! Serving the PMTiles archive of the UI's map.

use std::fs;

use super::page::fetch;
use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::{self, cli};

const HEADER_BYTES: usize = 127;
/// More than one chunk of a response.
const ARCHIVE_BYTES: usize = 200_000;

/// Returns an archive with a valid header for PNG tiles. The node doesn't interpret the rest.
fn archive() -> Vec<u8> {
    let mut bytes = b"PMTiles\x03".to_vec();
    bytes.resize(56, 0);
    bytes.extend((HEADER_BYTES as u64).to_le_bytes());
    bytes.extend(((ARCHIVE_BYTES - HEADER_BYTES) as u64).to_le_bytes());
    bytes.resize(97, 0);
    bytes.extend([2, 1, 2]);
    bytes.resize(HEADER_BYTES, 0);
    bytes.extend((HEADER_BYTES..ARCHIVE_BYTES).map(|index| (index % 251) as u8));
    bytes
}

#[test]
fn a_tile_archive_is_served_in_ranges_to_signed_in_callers_only() {
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        let path = cluster.directory().join("the coast.pmtiles");
        let mut bytes = archive();
        fs::write(&path, &bytes).unwrap();
        cluster.set("PEAT_UI_TILE_URL", &format!("file://{}", path.display()));
        cluster.start_all();
        cluster.wait_ready().await;

        let page = fetch(&cluster, "/_/", &[]).await;
        assert!(page.headers().contains_key("x-peat-tile-archive"));
        assert!(!format!("{:?}", page.headers()).contains("coast"), "the path is public");
        assert_eq!(fetch(&cluster, "/map/tiles", &[("range", "bytes=0-6")]).await.status(), 401);

        let bearer = format!("Bearer {ADMIN_TOKEN}");
        let get = async |headers: &[(&str, &str)]| {
            let headers = [headers, &[("authorization", bearer.as_str())]].concat();
            fetch(&cluster, "/map/tiles", &headers).await
        };
        for (range, first, last) in [
            ("bytes=0-6", 0, 6),
            ("bytes=1000-150000", 1000, 150_000),
            ("bytes=199990-", 199_990, 199_999),
            ("bytes=199990-18446744073709551615", 199_990, 199_999),
            ("bytes=-10", 199_990, 199_999),
        ] {
            let response = get(&[("range", range)]).await;
            assert_eq!(response.status(), 206, "{range}");
            assert_eq!(response.headers()["content-range"], format!("bytes {first}-{last}/200000"));
            assert!(response.bytes().await.unwrap() == bytes[first..=last], "{range}");
        }
        for range in ["bytes=200000-", "bytes=300000-300001", "bytes=-0"] {
            let response = get(&[("range", range)]).await;
            assert_eq!(response.status(), 416, "{range}");
            assert_eq!(response.headers()["content-range"], "bytes */200000");
        }
        for range in ["bytes=6-0", "bytes=0-1,4-5", "tiles=0-1"] {
            let response = get(&[("range", range)]).await;
            assert_eq!(response.status(), 200, "{range}");
            assert!(response.bytes().await.unwrap() == bytes, "{range}");
        }

        let tag = get(&[]).await.headers()["etag"].to_str().unwrap().to_owned();
        let if_unchanged = [("range", "bytes=0-6"), ("if-range", tag.as_str())];
        assert_eq!(get(&if_unchanged).await.status(), 206);
        bytes[HEADER_BYTES] ^= 1;
        fs::write(&path, &bytes).unwrap();
        assert_eq!(get(&if_unchanged).await.status(), 200, "the file was replaced");
        fs::remove_file(&path).unwrap();
        assert_eq!(get(&[]).await.status(), 500);
    });
}

#[test]
fn an_unusable_tile_archive_is_explained_and_prevents_startup() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("coast.pmtiles");
    let url = format!("file://{}", path.display());
    let check = |url: &str| cli::run(&["config", "check", "--ui-tile-url", url]).stderr;
    let with_byte = |index: usize, value| {
        let mut bytes = archive();
        bytes[index] = value;
        bytes
    };
    assert!(check(&url).contains("No such file"));
    assert!(check(&format!("file://{}", directory.path().display())).contains("regular file"));
    for malformed in [cli::text(&path), "file://srv/coast.pmtiles"] {
        assert!(check(malformed).contains("such as file:///"), "{malformed}");
    }
    fs::write(&path, archive()).unwrap();
    assert!(!check(&url).contains("tile"));
    for (bytes, expected) in [
        (Vec::new(), "isn't a PMTiles archive of version 3"),
        (with_byte(7, 4), "isn't a PMTiles archive of version 3"),
        (archive()[..1000].to_vec(), "truncated to 1000 of 200000 bytes"),
        (with_byte(97, 3), "compression isn't supported"),
        (with_byte(98, 4), "compression isn't supported"),
        (with_byte(99, 6), "tile type isn't supported"),
        (b"SQLite format 3\0".to_vec(), "pmtiles convert"),
    ] {
        fs::write(&path, bytes).unwrap();
        let stderr = check(&url);
        assert!(stderr.contains(expected) && stderr.contains("coast.pmtiles"), "{stderr}");
    }

    let data = directory.path().join("data");
    let options = ["--bind", "127.0.0.1:0", "--data-dir", cli::text(&data), "--ui-tile-url", &url];
    let output = cli::run(&[["serve"].as_slice(), &options].concat());
    assert!(output.stderr.contains("pmtiles convert"), "{output:?}");
}
