//! The parameters of a read: filter, pagination and attribute selection (RFC 7644 §3.4.2).

use serde_json::{Value, json};

use crate::filter::Filter;
use crate::path::{self, Path};
use crate::schema::{Attribute, ENTERPRISE, ResourceType};
use crate::{Attributes, Error, PAGE_RESOURCES_MAX, member};

/// A query for resources of one type.
#[derive(Clone, Debug)]
pub struct Query {
    filter: Option<Filter>,
    start_index: usize,
    count: usize,
    /// The only attributes to return; `None` returns all.
    included: Option<Vec<Path>>,
    excluded: Vec<Path>,
}

/// Collects one page of a query's results, and counts all of them.
#[derive(Debug)]
pub struct Page {
    start_index: usize,
    count: usize,
    total: usize,
    resources: Vec<Value>,
}

impl Query {
    /// Parses the parameters of a URL or the body of a search request. Unknown parameters are ignored.
    ///
    /// # Errors
    /// `invalidFilter`; `invalidValue` if a parameter has the wrong type.
    pub fn parse(resource: ResourceType, parameters: &Attributes) -> Result<Self, Error> {
        let given = |name| member(parameters, name).filter(|value| !value.is_null());
        let number = |name| {
            let read = |value: &Value| {
                let number = value.as_i64().or_else(|| value.as_str()?.trim().parse().ok());
                let number = number.map(|number| usize::try_from(number).unwrap_or(0));
                number.ok_or_else(|| Error::invalid_value(format!("{name} must be an integer")))
            };
            given(name).map(read).transpose()
        };
        let paths = |name| {
            let value = given(name).filter(|value| *value != "" && **value != json!([]))?;
            let items = crate::items(value);
            let names = items.iter().filter_map(Value::as_str).flat_map(|text| text.split(','));
            Some(names.filter_map(|name| path::resolve(resource, name.trim())).collect::<Vec<_>>())
        };
        let filter = match given("filter") {
            Some(Value::String(text)) => {
                Some(Filter::parse(text, &|name| path::resolve(resource, name))?)
            }
            Some(_) => return Err(Error::new("invalidFilter", "the filter must be a string")),
            None => None,
        };
        Ok(Self {
            filter,
            start_index: number("startIndex")?.unwrap_or(1).max(1),
            count: number("count")?.unwrap_or(PAGE_RESOURCES_MAX).min(PAGE_RESOURCES_MAX),
            included: paths("attributes"),
            excluded: paths("excludedAttributes").unwrap_or_default(),
        })
    }

    /// Returns the value that a top-level attribute must have, so that the store can use an index.
    pub fn required_value(&self, attribute: &str) -> Option<&str> {
        let equalities = self.filter.as_ref()?.equalities();
        equalities.into_iter().find(|(name, _)| *name == attribute)?.1.as_str()
    }

    /// Whether the query has a filter.
    pub fn is_filtered(&self) -> bool {
        self.filter.is_some()
    }

    /// Whether the filter reads a top-level attribute.
    pub fn filters_by(&self, attribute: &str) -> bool {
        self.filter.as_ref().is_some_and(|filter| filter.reads(attribute))
    }

    /// Whether the response includes a top-level attribute, or a part of it.
    pub fn returns(&self, attribute: &str) -> bool {
        let starts_at = |path: &Path| path.first().is_some_and(|first| first.name == attribute);
        self.included.as_ref().is_none_or(|included| included.iter().any(starts_at))
            && !self.excluded.iter().any(|path| path.len() == 1 && starts_at(path))
    }

    /// Whether the client selected attributes, and so expects a resource in the response.
    pub fn selects_attributes(&self) -> bool {
        self.included.is_some() || !self.excluded.is_empty()
    }

    /// Whether a rendered resource passes the filter.
    pub fn matches(&self, resource: &Value) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.matches(resource))
    }

    /// Removes the attributes that the client doesn't want. `id` and `schemas` are always returned.
    pub fn select(&self, mut resource: Value) -> Value {
        let [id, mut schemas] = ["id", "schemas"].map(|name| resource[name].clone());
        if let Some(included) = &self.included {
            prune(&mut resource, &included.iter().map(Vec::as_slice).collect::<Vec<_>>(), true);
        }
        prune(&mut resource, &self.excluded.iter().map(Vec::as_slice).collect::<Vec<_>>(), false);
        if resource.get(ENTERPRISE).is_none()
            && let Some(schemas) = schemas.as_array_mut()
        {
            schemas.retain(|urn| urn != ENTERPRISE);
        }
        resource["id"] = id;
        resource["schemas"] = schemas;
        resource
    }

    /// Returns an empty page.
    pub fn page(&self) -> Page {
        Page { start_index: self.start_index, count: self.count, total: 0, resources: Vec::new() }
    }
}

/// Keeps only the values at these paths, or all except them.
fn prune(value: &mut Value, paths: &[&[&'static Attribute]], keeps_listed: bool) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| prune(item, paths, keeps_listed)),
        Value::Object(object) => object.retain(|name, child| {
            let steps = paths.iter().filter_map(|path| path.split_first());
            let below: Vec<_> =
                steps.filter(|(first, _)| first.name == name).map(|(_, rest)| rest).collect();
            if below.is_empty() {
                return !keeps_listed;
            }
            if below.iter().any(|rest| rest.is_empty()) {
                return keeps_listed;
            }
            prune(child, &below, keeps_listed);
            true
        }),
        _ => {}
    }
}

impl Page {
    /// Counts a matching resource, and renders it only if it belongs on this page.
    ///
    /// # Errors
    /// The error of `render`.
    pub fn add<E>(&mut self, render: impl FnOnce() -> Result<Value, E>) -> Result<(), E> {
        self.total += 1;
        if self.total >= self.start_index && self.resources.len() < self.count {
            self.resources.push(render()?);
        }
        Ok(())
    }

    /// Returns the list response.
    pub fn finish(self) -> Value {
        list_response(self.resources, self.total, self.start_index)
    }
}

pub(crate) fn list_response(resources: Vec<Value>, total: usize, start_index: usize) -> Value {
    json!({
        "schemas": ["urn:ietf:params:scim:api:messages:2.0:ListResponse"],
        "totalResults": total,
        "startIndex": start_index,
        "itemsPerPage": resources.len(),
        "Resources": resources,
    })
}
