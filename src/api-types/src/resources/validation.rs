//! API types for validating a sink without saving it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::is_default;
use crate::schemas::SinkBody;
use crate::{SinkSpec, SinkType};

/// A sink to validate.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct SinkValidationBody {
    #[schema(value_type = SinkBody)]
    pub sink: SinkSpec,
    /// Skips the destination's settings and the credentials, as an update does if it changes neither.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keep_destination: bool,
}

/// The result of validating a valid sink.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SinkValidationView {
    /// The destination's settings as they would be stored: normalized, and without a password.
    pub sink_type: SinkType,
}
