//! The flags that select the fields of a sink's events.

use clap::Args;
use peat_gateway_api_types::{RedactedFields, SinkSpec};
use peat_gateway_client::{Error, Request};
use peat_gateway_host::saved_text::trim;
use serde_json::Value;

use crate::confirm::Warnings;
use crate::input::invalid;
use crate::input::trimmed;
use crate::{Context, Failure};

#[derive(Args, Debug, Default, PartialEq)]
pub(super) struct FieldLists {
    /// Remove these comma-separated fields, such as owner.email, from events, besides those that the sink already
    /// drops; can be repeated
    #[arg(
        long = "drop-field",
        visible_alias = "add-drop-field",
        value_name = "PATH",
        value_delimiter = ','
    )]
    drop: Vec<String>,
    /// Replace the values of these comma-separated fields with a keyed hash, besides those that the sink already
    /// hashes; can be repeated
    #[arg(
        long = "hash-field",
        visible_alias = "add-hash-field",
        value_name = "PATH",
        value_delimiter = ','
    )]
    hash: Vec<String>,
    /// Deliver only these comma-separated fields; can be repeated. Replaces the sink's list of kept fields
    #[arg(long = "keep-field", value_name = "PATH", value_delimiter = ',')]
    keep: Vec<String>,
    /// Add to the kept fields
    #[arg(long = "add-keep-field", value_name = "PATH", value_delimiter = ',')]
    add_keep: Vec<String>,
    /// Remove from the dropped fields
    #[arg(long = "remove-drop-field", value_name = "PATH", value_delimiter = ',')]
    remove_drop: Vec<String>,
    /// Remove from the hashed fields
    #[arg(long = "remove-hash-field", value_name = "PATH", value_delimiter = ',')]
    remove_hash: Vec<String>,
    /// Remove from the kept fields
    #[arg(long = "remove-keep-field", value_name = "PATH", value_delimiter = ',')]
    remove_keep: Vec<String>,
    /// Empty the lists of dropped, hashed and kept fields, except for those that this command names
    #[arg(long)]
    clear_redaction: bool,
}

impl FieldLists {
    /// Returns the redacted fields, if a flag changes any list, and updates the kept ones. A dropped or hashed field
    /// stays so until it is named for removal.
    pub(super) fn apply(
        &self,
        RedactedFields { mut drop, mut hash }: RedactedFields,
        keep: &mut Vec<String>,
    ) -> Result<Option<RedactedFields>, Failure> {
        if *self == Self::default() {
            return Ok(None);
        }
        if self.clear_redaction {
            drop.clear();
            hash.clear();
        }
        if self.clear_redaction || !self.keep.is_empty() {
            *keep = trimmed(&self.keep);
        }
        edit("drop", &mut drop, &self.drop, &self.remove_drop)?;
        edit("hash", &mut hash, &self.hash, &self.remove_hash)?;
        edit("keep", keep, &self.add_keep, &self.remove_keep)?;
        if keep.is_empty() && !self.remove_keep.is_empty() {
            return Err(invalid(
                "without any kept field, all fields are delivered; for that, use --clear-redaction",
            ));
        }
        Ok(Some(RedactedFields { drop, hash }))
    }
}

/// The code of the error with which the gateway asks to confirm a redaction.
pub(crate) const SIMILAR_FIELDS: &str = "similar_fields";

/// Creates or updates a sink. If its redaction nearly matches stored fields, that takes the operator's consent.
pub(super) async fn send_confirmed<T>(
    context: &Context,
    mut spec: SinkSpec,
    warnings: Warnings,
    request: impl Fn(&SinkSpec) -> Request<T>,
) -> Result<Value, Failure> {
    match context.client.send(request(&spec)).await {
        Err(Error::Problem { code, detail, .. }) if code == SIMILAR_FIELDS => {
            warnings.print_and_confirm(&[detail])?;
            spec.accept_similar_fields = Some(true);
            Ok(context.client.send(request(&spec)).await?.into_json())
        }
        response => Ok(response?.into_json()),
    }
}

fn edit(
    name: &str,
    list: &mut Vec<String>,
    add: &[String],
    remove: &[String],
) -> Result<(), Failure> {
    for field in trimmed(add) {
        if !list.contains(&field) {
            list.push(field);
        }
    }
    for field in remove.iter().map(|field| trim(field)) {
        let at = list.iter().position(|listed| listed == field);
        list.remove(at.ok_or_else(|| {
            invalid(format!("--remove-{name}-field: the list doesn't contain '{field}'"))
        })?);
    }
    Ok(())
}
