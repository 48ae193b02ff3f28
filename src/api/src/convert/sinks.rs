//! Conversions for sinks.

use peat_gateway_api_types::SinkView;
use peat_gateway_cdc::sinks::Settings;
use peat_gateway_state::record::Sink;

/// Describes a sink, without a signing secret.
pub(crate) fn sink_view(sink: Sink) -> SinkView {
    let sink_type = Settings::json_of(&sink.sink_type);
    SinkView::new(sink, sink_type)
}
