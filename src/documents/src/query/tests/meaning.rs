//! A query returns what it was meant to, or warns.

use super::*;

/// Returns the warnings of all pages.
fn warnings(formation: &mut Formation, text: &str, limit: usize, steps: usize) -> Vec<String> {
    let mut all = Vec::new();
    let mut cursor = None::<String>;
    loop {
        let result = formation.page(text, limit, steps, cursor.as_deref());
        all.extend(result.warnings);
        cursor = result.next_cursor;
        if cursor.is_none() {
            return all;
        }
    }
}

#[test]
fn comparisons_and_sorting_do_not_depend_on_how_a_number_or_a_time_is_written() {
    let number = |step: usize, form: usize| {
        let value = [5, 20, 100][step];
        [json!(value), json!(format!("{value}")), json!(f64::from(value))][form % 3].clone()
    };
    let time = |step: usize, form: usize| {
        let seconds = 1_772_355_600 + 3600 * step as u64;
        let forms = [
            json!(format!("2026-03-01T{:02}:00:00Z", 9 + step)),
            json!(format!("2026-03-01T{:02}:00:00.000-08:00", 1 + step)),
            json!(format!("2026/03/01 {:02}:00", 9 + step)),
            json!({"seconds": seconds}),
            json!(seconds),
            json!(seconds * 1000),
            json!(seconds as f64),
        ];
        forms[form].clone()
    };
    for seed in 0..40 {
        let mut below = numbers(seed);
        let contents = [0, 1, 2].map(|step| json!({"n": number(step, below(3)), "t": time(step, below(7)), "u": time(step, [0, 1, 2, 3, 5][below(5)])}).to_string());
        let mut formation = Formation::of(&contents.each_ref().map(String::as_str));
        for (operator, expected) in [
            ("<", &[0][..]),
            ("<=", &[0, 1]),
            ("=", &[1]),
            ("!=", &[0, 2]),
            (">=", &[1, 2]),
            (" gt ", &[2]),
        ] {
            for (field, wanted) in [("n", number(1, below(3))), ("t", time(1, below(3)))] {
                let query = format!("filter={field}{operator}{wanted}");
                assert_eq!(formation.find(&query, 9, 9), expected, "{query} in {contents:?}");
                assert_eq!(warnings(&mut formation, &query, 9, 9), [""; 0], "{query}");
            }
        }
        for sort in ["sort=-n", "sort=-u", "sort=@collection, -u"] {
            assert_eq!(formation.find(sort, 1, 9), [2, 1, 0], "{sort} in {contents:?}");
        }
    }
    let mut mixed = Formation::of(&[
        r#"{"t":"2026-03-01T09:00:00Z","n":"n/a"}"#,
        r#"{"t":"2026-02-28","n":30}"#,
    ]);
    assert_eq!(mixed.find(r#"filter=t >= "2026-03""#, 9, 9), [0]);
    assert_eq!(mixed.find(r#"filter=n > "20""#, 9, 9), [1]);
    for (operator, expected) in
        [("=", &[0][..]), ("<=", &[0, 1]), (">=", &[0]), ("<", &[1]), (">", &[])]
    {
        let filter = format!(r#"filter=t {operator} "2026-03-01""#);
        assert_eq!(mixed.find(&filter, 9, 9), expected, "{filter}");
    }
    let mut percent = Formation::of(&[r#"{"n":"100%"}"#, r#"{"n":"5 %"}"#]);
    assert_eq!(percent.find(r#"filter=n < "20%""#, 9, 9), [1]);
    let mut serials = Formation::of(&[r#"{"id":"000408","a=b":1}"#, r#"{"id":"408"}"#]);
    assert_eq!(serials.find(r#"filter=id = "000408" and a=b eq 1"#, 9, 9), [0]);
    assert_eq!(serials.find(r#"filter=id = "408" and @modified < "2020-01-01""#, 9, 9), [1]);
    assert_eq!(
        serials.page("fields=@key", 1, 9, None).documents[0].content.get(),
        r#"{"@key":"units:0"}"#
    );
}

#[test]
fn a_question_that_no_document_can_answer_is_a_warning_however_it_is_paged() {
    let mut contents =
        vec![r#"{"battery":5,"seen":"2026-03-01","power":{"cells":[{"v":3}]},"tags":[]}"#; 6];
    contents.push(r#"{"rare":1,"battery":null,"unset":null}"#);
    let mut formation = Formation::of(&contents);
    for (limit, steps) in [(9, 9), (1, 9), (1, 1), (2, 3)] {
        for (query, expected) in [
            ("filter=Battery != 20", Some(r#"did you mean "battery""#)),
            (
                "filter=power.cells[volts < 3]",
                Some(r#"no document has the field "power.cells.volts""#),
            ),
            ("sort=battery,batery", Some(r#""batery""#)),
            ("fields=battery,@name", Some(r#""@name""#)),
            (r#"filter=battery < "low""#, Some("holds a number")),
            (r#"filter=seen > "01.03.2026""#, Some("holds a time")),
            (r#"filter=seen > "2026-3-5""#, Some("holds a time")),
            ("sort=power", Some("can't be sorted")),
            ("filter=unset pr&fields=unset", None),
            ("filter=power = 3", Some("holds an object")),
            ("collection=unit&filter=battery pr", Some(r#"the collection "unit""#)),
            ("bbox=0,0,1,1", Some("--position-fields")),
            (r#"filter=rare != 2 or tags co "a" or power.cells[v = 3]&fields=@sender"#, None),
        ] {
            let found = warnings(&mut formation, query, limit, steps);
            assert_eq!(found.len(), expected.iter().len(), "{query} ({limit}, {steps}): {found:?}");
            // A scan that was interrupted may only know that nothing matched.
            let is_exact =
                |text| found[0].contains(text) || (steps < 9 && found[0].contains("that can be "));
            assert!(expected.is_none_or(is_exact), "{query}: {found:?}");
        }
    }
}

#[test]
fn a_warning_names_the_first_parameter_that_caused_it() {
    let mut formation = Formation::of(&[r#"{"battery":5}"#]);
    for (query, expected) in [
        ("collection=unit&fields=name", &["collection"][..]),
        ("bbox=0,0,1,1&sort=speed&fields=name", &["bbox", "sort", "fields"]),
        ("filter=name pr&fields=name,callsign", &["filter", "fields"]),
    ] {
        let result = formation.page(query, 9, 9, None);
        let details = || result.warning_details.iter();
        let parameters = Vec::from_iter(details().filter_map(|one| one.parameter.as_deref()));
        assert_eq!(parameters, expected, "{query}");
        assert!(details().map(|one| &one.message).eq(&result.warnings), "{query}");
    }
}

#[test]
fn a_unit_is_at_its_own_position_or_nowhere() {
    let latitude = |content: &Value| position::find(content, None).map(|at| at.latitude);
    let place = |name: &str, form: usize, value: Value| match form {
        0 => json!({name: {"lat": value, "lon": value}}),
        1 => json!({format!("{name}_lat"): value, format!("{name}_lon"): value}),
        2 => json!({"state": {name: {"type": "Point", "coordinates": [value, value]}}}),
        _ => json!({format!("{name}Latitude"): value, format!("{name}Longitude"): value}),
    };
    for own in ["", "position", "current_position", "gps", "vehicleLocation"] {
        for other in ["dest", "home", "base", "nextWaypoint", "target_position", "garage"] {
            for forms in 0..16 {
                for (fix, expected) in
                    [(json!(48), Some(48.0)), (json!(null), None), (json!(0), None)]
                {
                    let mut content = json!({"root": place(own, forms % 4, fix)});
                    content
                        .as_object_mut()
                        .unwrap()
                        .append(place(other, forms / 4, json!(10)).as_object_mut().unwrap());
                    assert_eq!(latitude(&content), expected, "{content}");
                }
            }
        }
    }
    let own = json!({"lat": 48, "lon": 11});
    let other = json!({"lat": 10, "lon": 10});
    for (content, expected) in [
        (json!({"center": other, "gps": other, "position": own}), Some(48.0)),
        (json!({"car": own, "dropOffLocation": other}), Some(48.0)),
        (json!({"buoy": {"position": own, "gps": other, "predicted_position": other}}), Some(48.0)),
        (json!({"position": null, "gps": own}), Some(48.0)),
        (json!({"center": own}), Some(48.0)),
        (json!({"position": {"lat": 0, "lon": 0}, "center": other}), None),
        (json!({"gps": null, "garage": other}), None),
        (json!({"gps": {"fix": false}, "waypoints": {"a": other}}), None),
    ] {
        assert_eq!(latitude(&content), expected, "{content}");
    }
    let two = json!({"a": {"lat": 1, "lon": 1}, "b": {"lat": 2, "lon": 2}, "fix": [3, 4]});
    assert_eq!(latitude(&two), None);
    let mut policy = peat_gateway_state::record::CollectionPolicy::default();
    policy.latitude_field = Some("fix.1".into());
    policy.longitude_field = Some("b.lon".into());
    assert_eq!(
        position::find(&two, Some(&policy)).map(|at| (at.latitude, at.longitude)),
        Some((4.0, 2.0))
    );
}

#[test]
fn csv_leaves_text_that_is_a_plain_number_and_guards_all_that_only_resembles_one() {
    let plain = ["-33.86", "+151.2", "-7", "-0.5", "-.5", "-0", " -33.86"];
    let formulas =
        ["-", "-1+1", "-2-3", "-1.5.2", "--1", "-1 -1", "-A1", "=1", "@1", "－1", "-inf", "\t-1"];
    let lossy = ["-007", "-1e5", "-1234567890123456", "+4930123456"];
    for text in plain.into_iter().chain(formulas).chain(lossy) {
        let content = json!({ "n": text }).to_string();
        let table = Formation::of(&[&content]).export("", Format::Csv).unwrap();
        let cell = table.trim_end_matches("\r\n").rsplit(',').next().unwrap();
        assert_eq!(cell.contains('\''), !plain.contains(&text), "{cell:?}");
        assert_eq!(cell.replace('\'', ""), text);
    }
}

#[test]
fn exports_keep_the_metadata_apart_from_fields_of_its_name_and_serial_numbers_as_text() {
    let mut formation = Formation::of(&[r#"{"doc_id":"000408","n":"1e5","t":"19.50"}"#]);
    let time = "1970-01-01T00:00:00.000Z";
    assert_eq!(
        formation.export("", Format::Csv).unwrap(),
        format!(
            "\u{feff}doc_id,last_modified,content.doc_id,n,t\r\nunits:0,{time},'000408,'1e5,19.50\r\n"
        )
    );
    let features: Value =
        serde_json::from_str(&formation.export("fields=doc_id", Format::Geojson).unwrap()).unwrap();
    assert_eq!(
        features["features"][0]["properties"],
        json!({"doc_id": "units:0", "last_modified": time, "content.doc_id": "000408"})
    );
}
