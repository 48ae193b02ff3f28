//! Finds variables such as `${STAGE}`, which a templating step should have replaced. `apply` expands none.

use std::collections::BTreeMap;

use super::files::Declared;
use super::resource::Kind;

/// Returns a warning for each field of a resource that contains a variable.
pub(super) fn warnings(declared: &Declared) -> Vec<String> {
    let resource = &declared.resource;
    let mut texts: BTreeMap<String, String> =
        resource.fields().into_iter().map(|(path, value)| (path, value.to_string())).collect();
    texts.extend(resource.secrets().into_iter().map(|(path, from)| (path, from.to_string())));
    // Only a sink's name is among its fields.
    if resource.kind() != Kind::Sink {
        texts.insert("its name".to_owned(), resource.name());
    }
    let found = texts.iter().filter_map(|(path, text)| Some((path, first_variable(text)?)));
    found
        .map(|(path, name)| {
            declared.problem(format!(
                "{path} contains ${{{name}}}, which is not expanded; substitute it first, for example with envsubst"
            ))
        })
        .collect()
}

/// Returns the name in the first `${NAME}` or `${NAME:-default}`.
fn first_variable(text: &str) -> Option<&str> {
    text.split("${").skip(1).find_map(|rest| {
        let (inside, _) = rest.split_once('}')?;
        let name = inside.split(|one: char| !one.is_ascii_alphanumeric() && one != '_').next()?;
        (!name.is_empty()).then_some(name)
    })
}
