//! The OpenAPI schemas of the requests that carry a spec. Each has the fields that its usage allows.

use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::{FormationSpec, SinkSpec, Spec as _, SpecUsage};

macro_rules! schemas {
    ($($name:ident: $spec:ty, $usage:ident, $description:literal;)*) => {$(
        #[doc = $description]
        pub struct $name;

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                let mut schema = <$spec>::schema_for(SpecUsage::$usage);
                schema.description = Some($description.to_owned());
                schema.into()
            }
        }

        impl ToSchema for $name {
            fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
                <$spec>::schemas(schemas);
            }
        }
    )*};
}

schemas! {
    FormationBody: FormationSpec, Create, "A new formation. The gateway generates its root of trust unless one is provided.";
    FormationPatch: FormationSpec, Update, "Changes to a formation. Omitted fields keep their values.";
    SinkBody: SinkSpec, Create, "A new sink.";
    SinkPatch: SinkSpec, Update, "Changes to a sink. Omitted fields keep their values.";
}
