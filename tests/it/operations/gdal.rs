//! GDAL converts exports without losing a row or a point.

use std::process::Command;

use serde_json::{Value, json};

use crate::support::NOT_INSTALLED;
use crate::support::site::{Site, run};

/// Fields whose names or values mean something to GDAL or to a CSV parser.
fn awkward_fields() -> Vec<Value> {
    vec![
        json!({"id": 7}),
        json!({"ID": 7, "Id": "seven"}),
        json!({"fid": 7}),
        json!({"FID": "seven", "content.FID": 1}),
        json!({"geom": "x", "ogc_fid": 1, "wkb_geometry": 2}),
        json!({"wkt": "POINT (9 9)", "_WKT2": "x"}),
        json!({"": 1, "a;b;c\td": "=1+1", "note": "\"two\r\nlines\", and 5\" more"}),
    ]
}

/// Ways to spell a position at 33.5° south and 8.25° west.
fn spellings() -> Vec<Value> {
    vec![
        json!({"lat": -33.5, "lon": -8.25}),
        json!({"Latitude": "-33.5", "Longitude": "-008.25"}),
        json!({"position": {"latitudeDeg": -33.5, "longitudeDeg": "-8.25e0"}}),
        json!({"geometry": {"type": "Point", "coordinates": [-8.25, -33.5]}}),
    ]
}

/// Converts a file to a GeoPackage, and returns the numbers of its features and of those at the expected position.
fn convert(format: &str, content: &str) -> (usize, usize) {
    let folder = tempfile::tempdir().unwrap();
    let name = format!("export.{format}");
    std::fs::write(folder.path().join(&name), content).unwrap();
    let gdal = |program: &str, arguments: &[&str]| {
        let output = Command::new(program).args(arguments).current_dir(&folder).output();
        let output = output.expect(NOT_INSTALLED);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && !errors.contains("ERROR"), "{errors}\n{content}");
        String::from_utf8(output.stdout).unwrap()
    };
    gdal("ogr2ogr", &["export.gpkg", &name]);
    let features = gdal("ogrinfo", &["-al", "-q", "-fields=NO", "export.gpkg"]);
    (features.matches("OGRFeature(").count(), features.matches("POINT (-8.25 -33.5)").count())
}

#[test]
fn gdal_converts_queries_and_tracks_whatever_their_ids_and_coordinates() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        site.json("formation policy set field tracks --keep-versions 1h");
        let mut device = site.join("truck", "");
        let mut documents = Vec::new();
        for fields in awkward_fields() {
            for mut document in spellings() {
                document.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
                documents.push(document);
            }
        }
        for (number, document) in documents.iter().enumerate() {
            device.send(&json!({"key": format!("units:{number}"), "json": document}));
        }
        device.send(&json!({"key": "units:nowhere", "json": {"id": 7}}));
        let count = documents.len();
        site.until("document count field --collection units", |found| {
            found["documents"] == count + 1
        })
        .await;
        for (number, mut version) in spellings().into_iter().enumerate() {
            version["id"] = json!(7);
            version["fid"] = json!(7);
            version["number"] = json!(number);
            device.send(&json!({"key": "tracks:7", "json": version}));
            site.until("document query field --collection tracks", |all| {
                all[0]["content"]["number"] == number
            })
            .await;
        }

        for format in ["geojson", "csv"] {
            let export = |command: &str| {
                let output = site.cli(&format!("document {command} --org acme --format {format}"));
                assert_eq!(output.code, 0, "{output:?}");
                convert(format, &output.stdout)
            };
            assert_eq!(export("query field --collection units"), (count + 1, count), "{format}");
            assert_eq!(export("history field tracks:7"), (4, 4), "{format}");
        }
    });
}
