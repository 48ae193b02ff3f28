//! The settings of sinks and formations, each as one type that requests, the service layer and the files of
//! `peat-gateway apply` share.
//!
//! Every field of a spec is optional. [`Spec::RULES`] lists the few that are required or not allowed in some usage.

mod formation;
pub mod schemas;
mod sink;

use serde::Serialize;
use serde_json::{Map, Value, json};
use thiserror::Error;
use utoipa::ToSchema;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{Object, Schema, SchemaType};

pub use formation::FormationSpec;
pub use sink::SinkSpec;

/// What a spec describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SpecUsage {
    /// A new resource. An omitted field gets its default.
    Create,
    /// Changes to a resource. An omitted field keeps its value.
    Update,
    /// A resource in a file of `peat-gateway apply`.
    File,
}

/// The usages in which a field of a spec may or must be set. A field without a rule is optional in all of them.
pub struct FieldRule<S> {
    name: &'static str,
    is_set: fn(&S) -> bool,
    allowed: &'static [SpecUsage],
    required: &'static [SpecUsage],
}

/// A field of a spec that is missing or not allowed.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("{}", self.describe())]
pub struct MisplacedField {
    field: &'static str,
    usage: SpecUsage,
    is_missing: bool,
}

impl MisplacedField {
    /// Returns the field's name.
    pub fn field(&self) -> &'static str {
        self.field
    }

    fn describe(&self) -> String {
        let field = self.field;
        match self.usage {
            _ if self.is_missing => format!("missing field `{field}`"),
            SpecUsage::Create | SpecUsage::Update if field == "renamed_from" => {
                format!("`{field}` is only valid in a file; set `name` to rename a sink")
            }
            SpecUsage::Create => format!("`{field}` can't be set on a new resource; remove it"),
            SpecUsage::Update => format!("`{field}` can't be set by an update; remove it"),
            SpecUsage::File => {
                format!("`{field}` is only valid in an API request; remove it")
            }
        }
    }
}

/// The settings of one kind of resource.
pub trait Spec: Serialize + ToSchema + Sized + 'static {
    /// The fields that are required or not allowed in some usage.
    const RULES: &'static [FieldRule<Self>];

    /// Sets omitted fields to their defaults, and removes those whose value means "none", so that equivalent specs
    /// are equal as JSON.
    fn normalize(&mut self);

    /// Returns, for each field that [`Spec::normalize`] may leave unset, the value that resets it in an update.
    fn resets() -> Self;

    /// Checks that the spec has the fields that a usage requires, and none that it doesn't allow.
    ///
    /// # Errors
    /// The first field that is missing or not allowed.
    fn check(&self, usage: SpecUsage) -> Result<(), MisplacedField> {
        Self::RULES.iter().try_for_each(|rule| {
            let is_set = (rule.is_set)(self);
            let is_valid = if is_set {
                rule.allowed.contains(&usage)
            } else {
                !rule.required.contains(&usage)
            };
            let misplaced = MisplacedField { field: rule.name, usage, is_missing: !is_set };
            if is_valid { Ok(()) } else { Err(misplaced) }
        })
    }

    /// Returns the JSON Schema of the spec in one usage.
    fn schema_for(usage: SpecUsage) -> Object {
        let RefOr::T(Schema::Object(mut schema)) = Self::schema() else {
            unreachable!("a spec is a struct")
        };
        for rule in Self::RULES {
            if !rule.allowed.contains(&usage) {
                schema.properties.remove(rule.name);
            } else if rule.required.contains(&usage) {
                schema.required.push(rule.name.to_owned());
                schema.properties.get_mut(rule.name).into_iter().for_each(forbid_null);
            }
        }
        schema
    }

    /// Returns the fields that are set and that a usage allows, as JSON.
    fn fields_for(&self, usage: SpecUsage) -> Map<String, Value> {
        let Value::Object(mut fields) = json!(self) else { return Map::new() };
        fields.retain(|_, value| !value.is_null());
        for rule in Self::RULES.iter().filter(|rule| !rule.allowed.contains(&usage)) {
            fields.remove(rule.name);
        }
        fields
    }
}

/// Turns the schema of an `Option` into that of its value.
fn forbid_null(field: &mut RefOr<Schema>) {
    match field {
        RefOr::T(Schema::OneOf(alternatives)) => *field = alternatives.items.swap_remove(0),
        RefOr::T(Schema::Object(object)) => {
            if let SchemaType::Array(types) = &mut object.schema_type {
                object.schema_type = SchemaType::Type(types.swap_remove(0));
            }
        }
        _ => {}
    }
}

/// Builds [`Spec::RULES`] from lines of `field: [usages that allow it], required: [usages that require it];`.
macro_rules! rules {
    ($($field:ident: [$($allowed:ident),*] $(, required: [$($required:ident),*])?;)*) => {
        &[$(FieldRule {
            name: stringify!($field),
            is_set: |spec: &Self| spec.$field.is_some(),
            allowed: &[$(super::SpecUsage::$allowed),*],
            required: &[$($(super::SpecUsage::$required),*)?],
        }),*]
    };
}

use rules;

#[cfg(test)]
mod tests;
