//! PATCH (RFC 7644 §3.5.2), including the forms that Entra ID and Okta send.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::filter::Filter;
use crate::path::{self, Path};
use crate::resource::{canonical, single};
use crate::schema::{Attribute, DISCARDED, ENTERPRISE, ResourceType, Type, find};
use crate::{Attributes, Error, member, quoted};

/// Maximum number of operations per request.
const OPERATIONS_MAX: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Add,
    Replace,
    Remove,
}

/// What an operation changes: `path[filter].child`.
struct Target {
    path: Path,
    filter: Option<Filter>,
    child: Option<&'static Attribute>,
}

/// Returns the attributes after all operations of a PATCH request.
///
/// # Errors
/// An operation is invalid, in which case none takes effect.
pub fn patch(
    resource: ResourceType,
    mut attributes: Attributes,
    request: &Attributes,
) -> Result<Attributes, Error> {
    let operations = member(request, "Operations").and_then(Value::as_array);
    let Some(operations) = operations.filter(|all| (1..=OPERATIONS_MAX).contains(&all.len()))
    else {
        return Err(syntax(format!("Operations must list 1 to {OPERATIONS_MAX} operations")));
    };
    for given in operations {
        let field = |name| member(given.as_object()?, name).filter(|value| !value.is_null());
        let name = field("op").and_then(Value::as_str).unwrap_or_default();
        let operation = match name.to_ascii_lowercase().as_str() {
            "add" => Operation::Add,
            "replace" => Operation::Replace,
            "remove" => Operation::Remove,
            _ => return Err(syntax("op must be add, replace or remove")),
        };
        let has_value = given.as_object().is_some_and(|given| member(given, "value").is_some());
        if operation != Operation::Remove && !has_value {
            return Err(Error::invalid_value("add and replace require a value"));
        }
        let value = field("value").unwrap_or(&Value::Null);
        match (field("path").filter(|path| *path != ""), value) {
            (Some(Value::String(text)), _) => match target(resource, text)? {
                Some(target) if target.is_read_only() => {
                    return Err(Error::new("mutability", format!("{} is read-only", quoted(text))));
                }
                Some(target) => target.apply(&mut attributes, operation, value)?,
                None if is_discarded(resource, text) => {}
                None => return Err(invalid_path(text)),
            },
            (Some(_), _) => return Err(syntax("path must be a string")),
            (None, _) if operation == Operation::Remove => {
                return Err(Error::new("noTarget", "remove requires a path"));
            }
            // Entra ID uses paths as keys here, and Okta includes the read-only `id`.
            (None, Value::Object(values)) => {
                for (text, value) in values {
                    if let Some(target) = target(resource, text)?.filter(|at| !at.is_read_only()) {
                        target.apply(&mut attributes, operation, value)?;
                    }
                }
            }
            (None, _) => {
                return Err(Error::invalid_value("without a path, value must be an object"));
            }
        }
    }
    if !attributes.contains_key(resource.name_attribute()) {
        let detail = format!("{} is required, and can't be removed", resource.name_attribute());
        return Err(Error::new("mutability", detail));
    }
    resource.read(&attributes)
}

/// Parses a path; `None` if it refers to an unknown attribute.
fn target(resource: ResourceType, text: &str) -> Result<Option<Target>, Error> {
    let Some((start, rest)) = text.split_once('[') else {
        return Ok(path::resolve(resource, text.trim()).map(|mut path| {
            let is_in_list = path.iter().rev().nth(1).is_some_and(|parent| parent.is_list);
            let child = if is_in_list { path.pop() } else { None };
            Target { path, filter: None, child }
        }));
    };
    let Some(path) = path::resolve(resource, start.trim()) else { return Ok(None) };
    let list =
        path.last().filter(|attribute| attribute.is_list).ok_or_else(|| invalid_path(text))?;
    let (filter, end) = rest.rsplit_once(']').ok_or_else(|| invalid_path(text))?;
    let children = list.children();
    let filter = Filter::parse(filter, &|name| path::resolve_among(children, name))?;
    let child = match end.trim() {
        "" => None,
        end => {
            let child = end.strip_prefix('.').and_then(|name| find(children, name));
            Some(child.ok_or_else(|| invalid_path(text))?)
        }
    };
    Ok(Some(Target { path, filter: Some(filter), child }))
}

/// Whether a path refers to an attribute that isn't stored. Rejecting it would also reject a deactivation in
/// the same request.
fn is_discarded(resource: ResourceType, text: &str) -> bool {
    let text = path::strip_urn(text, resource.urn()).unwrap_or(text);
    let name = text.split(['.', '[']).next().unwrap_or_default();
    let is_extension = name.to_ascii_lowercase().starts_with("urn:");
    is_extension || DISCARDED.iter().any(|discarded| discarded.eq_ignore_ascii_case(name))
}

impl Target {
    fn is_read_only(&self) -> bool {
        self.path.iter().any(|attribute| attribute.is_read_only)
    }

    fn apply(
        &self,
        root: &mut Attributes,
        operation: Operation,
        value: &Value,
    ) -> Result<(), Error> {
        let Some((attribute, parents)) = self.path.split_last() else { return Ok(()) };
        let mut parent = root;
        for step in parents {
            let next = parent.entry(step.name).or_insert_with(|| json!({})).as_object_mut();
            parent = next.ok_or_else(|| invalid_path(step.name))?;
        }
        if !attribute.is_list {
            return set(parent, attribute, operation, value);
        }
        let mut items = match parent.remove(attribute.name) {
            Some(Value::Array(items)) => items,
            _ => Vec::new(),
        };
        if self.filter.is_some() || self.child.is_some() {
            self.change_matching(&mut items, attribute, operation, value)?;
        } else {
            change_list(&mut items, attribute, operation, value)?;
        }
        parent.insert(attribute.name.to_owned(), items.into());
        Ok(())
    }

    fn change_matching(
        &self,
        items: &mut Vec<Value>,
        list: &Attribute,
        operation: Operation,
        value: &Value,
    ) -> Result<(), Error> {
        let matches = |item: &Value| self.filter.as_ref().is_none_or(|filter| filter.matches(item));
        if operation == Operation::Remove && self.child.is_none() {
            items.retain(|item| !matches(item));
            return Ok(());
        }
        // Entra ID sets `emails[type eq "work"].value` whether or not there is such an address.
        if operation != Operation::Remove && !items.iter().any(matches) {
            let fields = self.filter.iter().flat_map(Filter::equalities);
            let new = Value::Object(fields.map(|(name, is)| (name.into(), is.clone())).collect());
            if self.child.is_none() || !matches(&new) {
                return Err(Error::new("noTarget", "no value matches the path's filter"));
            }
            items.push(new);
        }
        for item in items.iter_mut().filter(|item| matches(item)) {
            match (self.child, item) {
                (Some(child), Value::Object(item)) => set(item, child, operation, value)?,
                (_, Value::Object(item)) if operation == Operation::Add => {
                    if let Some(Value::Object(new)) = single(list, value)? {
                        item.extend(new);
                    }
                }
                (_, item) => *item = single(list, value)?.unwrap_or_default(),
            }
        }
        Ok(())
    }
}

/// Changes a single-valued attribute. Sub-attributes that the value omits are kept.
fn set(
    parent: &mut Attributes,
    attribute: &Attribute,
    operation: Operation,
    value: &Value,
) -> Result<(), Error> {
    if let Type::Complex(children) = attribute.kind
        && let Value::Object(values) = value
        && operation != Operation::Remove
        && let Value::Object(object) = parent.entry(attribute.name).or_insert_with(|| json!({}))
    {
        for (name, value) in values {
            let name = path::strip_urn(name, ENTERPRISE).unwrap_or(name);
            if let Some(child) = find(children, name) {
                set(object, child, operation, value)?;
            }
        }
        return Ok(());
    }
    let new = if operation == Operation::Remove { None } else { canonical(attribute, value)? };
    match new {
        Some(new) => parent.insert(attribute.name.to_owned(), new),
        None => parent.remove(attribute.name),
    };
    Ok(())
}

fn change_list(
    items: &mut Vec<Value>,
    list: &Attribute,
    operation: Operation,
    value: &Value,
) -> Result<(), Error> {
    let given = match canonical(list, value)? {
        Some(Value::Array(given)) => given,
        _ => Vec::new(),
    };
    match operation {
        Operation::Replace => *items = given,
        Operation::Remove if value.is_null() => items.clear(),
        // Entra ID lists the members to remove in the value. By the RFC, this path would remove all of them.
        Operation::Remove => {
            let key = |item: &Value| item.get("value").unwrap_or(item).to_string();
            let removed: BTreeSet<String> = given.iter().map(key).collect();
            items.retain(|item| !removed.contains(&key(item)));
        }
        Operation::Add => {
            if given.iter().any(|item| item["primary"] == true) {
                let others = items.iter_mut().filter(|item| !given.contains(item));
                others
                    .filter_map(|item| item.get_mut("primary"))
                    .for_each(|flag| *flag = false.into());
            }
            let mut present: BTreeSet<String> = items.iter().map(Value::to_string).collect();
            items.extend(given.into_iter().filter(|item| present.insert(item.to_string())));
        }
    }
    Ok(())
}

fn syntax(detail: impl Into<String>) -> Error {
    Error::new("invalidSyntax", detail)
}

fn invalid_path(text: &str) -> Error {
    Error::new("invalidPath", format!("{} is not the path of an attribute", quoted(text)))
}
