//! The names that earlier releases exported. Only tests use them.
//!
//! Every use case used to be a method of [`Service`]. Each of those methods now delegates to its resource.

/// Defines hidden methods of [`Service`], each as `old_name(parameters) -> Output = resource.new_name;`.
macro_rules! delegate {
    // Returning the resource's own future keeps it from growing by a copy of the arguments.
    (async: $($old:ident($($name:ident: $type:ty),*) -> $output:ty = $field:ident.$new:ident;)*) => {
        delegate! { $($old($($name: $type),*) -> impl Future<Output = $output> = $field.$new;)* }
    };
    ($($old:ident($($name:ident: $type:ty),*) $(-> $output:ty)? = $field:ident.$new:ident;)*) => {
        impl Service {
            $(
                #[doc(hidden)]
                pub fn $old(&self, $($name: $type),*) $(-> $output)? {
                    self.$field.$new($($name),*)
                }
            )*
        }
    };
}

mod access;
mod audit;
mod cluster;
mod enrollment;
pub(crate) mod formations;
pub(crate) mod names;
mod organizations;
mod providers;
mod recovery_log;
mod sinks;

use peat_gateway_api_types as api_types;
use tokio_util::sync::CancellationToken;
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::Service;
use crate::requests::limits::Capacity;
use crate::sinks::status::SinkStatus;

impl Service {
    #[doc(hidden)]
    pub fn capacity(&self) -> &Capacity {
        &self.capacity
    }

    #[doc(hidden)]
    pub fn alive(&self) -> Result<(), String> {
        self.status.check_liveness().map_err(|error| error.to_string())
    }

    #[doc(hidden)]
    pub fn ready(&self) -> Result<(), String> {
        self.status.check_readiness().map_err(|error| error.to_string())
    }

    #[doc(hidden)]
    pub async fn record_flow(self) {
        self.flow.clone().run_sampler().await;
    }

    #[doc(hidden)]
    pub async fn store_configured_provider(self) {
        self.providers.clone().store_configured().await;
    }
}

#[doc(hidden)]
pub async fn run_rejection_log(service: Service, shutdown: CancellationToken) {
    service.rejections.clone().run(shutdown).await;
}

impl PartialSchema for SinkStatus {
    fn schema() -> RefOr<Schema> {
        api_types::SinkStatus::schema()
    }
}

impl ToSchema for SinkStatus {
    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        api_types::SinkStatus::schemas(schemas);
    }
}
