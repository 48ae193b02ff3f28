//! Finds a position in a document. Devices have no common schema, so this goes by the usual field names.

use peat_gateway_api_types::GeoPosition;
use serde_json::{Map, Value};

use super::{InvalidQuery, filter, invalid};

/// Maximum depth of the object that holds the coordinates. The root has depth 0.
const DEPTH_MAX: usize = 3;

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
        let (is_east, is_west) = (position.longitude >= self.west, position.longitude <= self.east);
        (self.south..=self.north).contains(&position.latitude)
            && if self.west <= self.east { is_east && is_west } else { is_east || is_west }
    }
}

/// Returns the least nested position. A `position` or `location` wins over its siblings, such as `home`.
pub(super) fn find(content: &Value) -> Option<GeoPosition> {
    let mut level = vec![content.as_object()?];
    for _ in 0..=DEPTH_MAX {
        if let Some(found) = level.iter().find_map(|object| within(object)) {
            return Some(found);
        }
        let members = level.into_iter().flatten();
        let mut objects: Vec<_> =
            members.filter_map(|(name, value)| Some((name, value.as_object()?))).collect();
        objects.sort_by_key(|(name, _)| {
            !["position", "location"].iter().any(|usual| name.eq_ignore_ascii_case(usual))
        });
        level = objects.into_iter().map(|(_, object)| object).collect();
    }
    None
}

fn within(object: &Object) -> Option<GeoPosition> {
    if object.get("type").is_some_and(|kind| kind == "Point")
        && let Some(Value::Array(coordinates)) = object.get("coordinates")
    {
        return pair(coordinates.get(1)?, coordinates.first()?);
    }
    let mut axes: Vec<_> =
        object.iter().filter_map(|(name, value)| Some((axis(name)?, value))).collect();
    // The longitude of each prefix then directly precedes its latitude, and the empty prefix comes first.
    axes.sort_by(|one, other| one.0.cmp(&other.0));
    axes.windows(2).find_map(|neighbors| match neighbors {
        [((one, false), east), ((other, true), north)] if one == other => pair(north, east),
        _ => None,
    })
}

/// Returns the prefix of a name such as `lat`, `centerLongitude` or `lon_deg`, and whether it is a latitude.
fn axis(name: &str) -> Option<(String, bool)> {
    let mut snake = String::with_capacity(name.len() + 2);
    let mut follows_lowercase = false;
    for character in name.chars() {
        if follows_lowercase && character.is_ascii_uppercase() {
            snake.push('_');
        }
        follows_lowercase = character.is_ascii_lowercase();
        snake.push(character.to_ascii_lowercase());
    }
    let bare =
        snake.strip_suffix("_deg").or_else(|| snake.strip_suffix("_degrees")).unwrap_or(&snake);
    match bare.rsplit_once('_').unwrap_or(("", bare)) {
        (prefix, "lat" | "latitude") => Some((prefix.to_owned(), true)),
        (prefix, "lon" | "lng" | "long" | "longitude") => Some((prefix.to_owned(), false)),
        _ => None,
    }
}

fn pair(north: &Value, east: &Value) -> Option<GeoPosition> {
    let degrees =
        |value, max: f64| filter::number(value)?.as_f64().filter(|degrees| degrees.abs() <= max);
    let mut position = GeoPosition::default();
    (position.latitude, position.longitude) = (degrees(north, 90.0)?, degrees(east, 180.0)?);
    Some(position)
}
