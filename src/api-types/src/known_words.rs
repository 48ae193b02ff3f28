//! The schemas of fields whose values this build can list. Other values stay valid, as later builds add more.

use peat_gateway_state::record::Role;
use utoipa::openapi::schema::{AnyOfBuilder, ObjectBuilder, Schema, Type};

use crate::audit::entry::actions;

pub(crate) fn role() -> Schema {
    let names = Role::ALL.iter().map(|role| role.name().to_owned());
    one_of_or_any(names, "The role name, as listed by `GET /access/roles`.")
}

pub(crate) fn action() -> Schema {
    let names = actions().map(|action| action.word().to_owned());
    one_of_or_any(names, "The action in snake_case, such as `create_organization`.")
}

fn one_of_or_any(words: impl Iterator<Item = String>, description: &str) -> Schema {
    let text = || ObjectBuilder::new().schema_type(Type::String);
    let known = text().enum_values(Some(words));
    let mut schema =
        AnyOfBuilder::new().item(known).item(text()).description(Some(description)).build();
    schema.schema_type = Type::String.into();
    Schema::AnyOf(schema)
}
