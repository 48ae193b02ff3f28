//! Finds a position in a document. Devices have no common schema, so this goes by the usual field names.

use peat_gateway_api_types::GeoPosition;
use peat_gateway_state::record::CollectionPolicy;
use serde_json::{Map, Value};

use super::{InvalidQuery, compare, filter, invalid};

/// Maximum depth of the object that holds the coordinates. The root has depth 0.
const DEPTH_MAX: usize = 3;
/// Words that name a document's own position, from the most to the least certain.
const OWN: [&str; 3] = [
    "position pos location loc current",
    "gps gnss fix geo geometry coordinates coords point",
    "center centre",
];
/// Words that only group fields, or name the unit itself.
const NEUTRAL: &str = "aircraft asset beacon car data device drone entity kinematics nav navigation node own payload \
                       platform properties robot root self ship state status telemetry track truck uav unit value \
                       vehicle vessel";
/// Words that name another place than the one where a unit is.
const ELSEWHERE: &str = "base customer delivery depot dest destination dropoff dst end from gcs goal home hq landing \
                         launch next objective operator origin pickup planned predicted prev previous rally route \
                         start takeoff target tgt to waypoint wp";

type Object = Map<String, Value>;

/// A box in degrees. It crosses the antimeridian if `west` exceeds `east`.
#[derive(Clone, Copy, Debug)]
pub(super) struct BoundingBox {
    west: f64,
    south: f64,
    east: f64,
    north: f64,
}

impl BoundingBox {
    pub(super) fn parse(text: &str) -> Result<Self, InvalidQuery> {
        let parts = text.split([',', ';', ' ']).filter(|part| !part.is_empty());
        match parts.map(str::parse::<f64>).collect::<Result<Vec<_>, _>>().as_deref() {
            Ok(&[west, south, east, north])
                if west.abs() <= 180.0
                    && east.abs() <= 180.0
                    && -90.0 <= south
                    && south <= north
                    && north <= 90.0 =>
            {
                Ok(Self { west, south, east, north })
            }
            _ => Err(invalid(
                "bbox",
                "must be west,south,east,north in degrees, such as 11.3,48.0,11.8,48.3",
            )),
        }
    }

    pub(super) fn contains(&self, position: GeoPosition) -> bool {
        let is_east = position.longitude >= self.west;
        let is_west = position.longitude <= self.east;
        (self.south..=self.north).contains(&position.latitude)
            && if self.west <= self.east { is_east && is_west } else { is_east || is_west }
    }
}

/// Returns a document's own position, from the fields that its policy names, or else by the usual names.
pub fn find(content: &Value, policy: Option<&CollectionPolicy>) -> Option<GeoPosition> {
    if let Some(CollectionPolicy {
        latitude_field: Some(north), longitude_field: Some(east), ..
    }) = policy
    {
        return pair(at(content, north)?, at(content, east)?);
    }
    let mut found = Vec::new();
    collect(content.as_object()?, &Naming::default(), &mut found);
    // A unit without a fix isn't at some other place that its document mentions, so validity counts only among equals.
    found.sort_by_key(|(naming, position)| {
        let is_center = naming.certainty == OWN.len() - 1;
        (
            naming.others.len(),
            is_center,
            position.is_none(),
            naming.certainty,
            naming.words,
            naming.depth,
        )
    });
    let ((first, position), rest) = found.split_first()?;
    // Nothing says which of `{"a": …, "b": …}` is the unit.
    let is_rival = |(naming, other): &Found| {
        naming.others.len() == first.others.len()
            && naming.others != first.others
            && other.is_some()
            && other != position
    };
    position.filter(|_| !rest.iter().any(is_rival))
}

/// A pair of coordinates, with its position if it is valid.
type Found = (Naming, Option<GeoPosition>);

/// What the names on the way to a position say about it.
#[derive(Clone, Debug, Default)]
struct Naming {
    /// The words that are in neither [`OWN`] nor [`NEUTRAL`].
    others: Vec<String>,
    /// The index in [`OWN`] of the least certain word.
    certainty: usize,
    words: usize,
    depth: usize,
}

impl Naming {
    /// Adds a name's words; `None` if one says that the position is another place.
    fn with(&self, words: &[String]) -> Option<Self> {
        let mut naming = Self { words: self.words + words.len(), ..self.clone() };
        if words.windows(2).any(|two| is_in(ELSEWHERE, &two.concat())) {
            return None;
        }
        for word in words {
            match OWN.iter().position(|list| is_in(list, word)) {
                Some(certainty) => naming.certainty = naming.certainty.max(certainty),
                None if is_in(ELSEWHERE, word) => return None,
                None if is_in(NEUTRAL, word) => {}
                None => naming.others.push(word.clone()),
            }
        }
        Some(naming)
    }
}

/// Whether a list has a word, which may be a plural or have a number.
fn is_in(list: &str, word: &str) -> bool {
    let word = word.trim_end_matches(|last: char| last.is_ascii_digit());
    list.split(' ').any(|one| one == word || Some(one) == word.strip_suffix('s'))
}

/// Adds every pair of coordinates in an object and below it.
fn collect(object: &Object, naming: &Naming, found: &mut Vec<Found>) {
    if object.get("type").is_some_and(|kind| kind == "Point")
        && let Some(Value::Array(coordinates)) = object.get("coordinates")
    {
        found.push((
            naming.clone(),
            coordinates.first().zip(coordinates.get(1)).and_then(|(east, north)| pair(north, east)),
        ));
        return;
    }
    let mut axes = Vec::new();
    for (name, value) in object {
        let words = words(name);
        match (axis(&words), value) {
            (Some((prefix, is_latitude)), _) => axes.push((prefix, is_latitude, value)),
            (None, Value::Object(inner)) if naming.depth < DEPTH_MAX => {
                if let Some(named) = naming.with(&words) {
                    collect(inner, &Naming { depth: naming.depth + 1, ..named }, found);
                }
            }
            (None, Value::Null)
                if words.last().is_some_and(|last| OWN.iter().any(|list| is_in(list, last))) =>
            {
                found.extend(naming.with(&words).map(|named| (named, None)));
            }
            _ => {}
        }
    }
    // The longitude of each prefix then directly precedes its latitude.
    axes.sort_by(|one, other| (&one.0, one.1).cmp(&(&other.0, other.1)));
    for neighbors in axes.windows(2) {
        if let [(one, false, east), (other, true, north)] = neighbors
            && one == other
        {
            found.extend(naming.with(one).map(|named| (named, pair(north, east))));
        }
    }
}

/// Splits a name such as `centerLongitude` or `lon_deg` into lowercase words.
fn words(name: &str) -> Vec<String> {
    let mut spaced = String::with_capacity(name.len() + 2);
    let mut follows_lowercase = false;
    for character in name.chars() {
        if follows_lowercase && character.is_ascii_uppercase() {
            spaced.push(' ');
        }
        follows_lowercase = character.is_ascii_lowercase();
        spaced.push(character.to_ascii_lowercase());
    }
    spaced.split([' ', '_', '-', '.']).filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// Returns the words before a coordinate's name, and whether it is a latitude.
fn axis(words: &[String]) -> Option<(Vec<String>, bool)> {
    let bare = match words.split_last() {
        Some((unit, bare)) if unit == "deg" || unit == "degrees" => bare,
        _ => words,
    };
    let (name, prefix) = bare.split_last()?;
    match name.as_str() {
        "lat" | "latitude" => Some((prefix.to_vec(), true)),
        "lon" | "lng" | "long" | "longitude" => Some((prefix.to_vec(), false)),
        _ => None,
    }
}

/// Returns the value at a dotted path, in which a number may select an item of a list.
fn at<'v>(value: &'v Value, path: &str) -> Option<&'v Value> {
    let child = |name: &str| value.get(name).or_else(|| value.get(name.parse::<usize>().ok()?));
    child(path).or_else(|| filter::splits(path).find_map(|(name, rest)| at(child(name)?, rest)))
}

fn pair(north: &Value, east: &Value) -> Option<GeoPosition> {
    let degrees =
        |value, max: f64| compare::number(value)?.as_f64().filter(|degrees| degrees.abs() <= max);
    let mut position = GeoPosition::default();
    position.latitude = degrees(north, 90.0)?;
    position.longitude = degrees(east, 180.0)?;
    // A receiver without a fix reports 0,0.
    (position != GeoPosition::default()).then_some(position)
}
