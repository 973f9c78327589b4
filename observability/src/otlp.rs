//! An OpenTelemetry layer that records each span and passes it on when it closes. A root span starts a trace. Other
//! spans belong to the trace of their parent.
//!
//! The OpenTelemetry library converts unsigned numbers to text, so spans record numbers as `i64`.

use std::time::Duration;

use ::tracing::Subscriber;
use opentelemetry::trace::{SpanId, SpanKind, TracerProvider};
use opentelemetry::{Context, Value};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{
    Sampler, SdkTracer, SdkTracerProvider, Span, SpanData, SpanProcessor,
};
use tracing_opentelemetry::OpenTelemetryLayer;
use tracing_subscriber::registry::LookupSpan;

/// The maximum length of an attribute's text in bytes.
const MAX_TEXT_BYTES: usize = 1024;

/// Creates a layer that samples the fraction `ratio` of all traces and passes them to `queue`. Log events are not
/// attached to spans, because they may quote user data. An error event only marks its span as failed.
pub(crate) fn layer<S>(
    queue: impl SpanProcessor + 'static,
    service: &'static str,
    ratio: f64,
) -> OpenTelemetryLayer<S, SdkTracer>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    let provider = SdkTracerProvider::builder()
        .with_span_processor(SpanNormalizer(queue))
        .with_sampler(Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(
            ratio,
        ))))
        .with_resource(Resource::builder_empty().with_service_name(service).build())
        .with_max_events_per_span(0)
        .build();
    tracing_opentelemetry::layer()
        .with_tracer(provider.tracer(service))
        .with_context_activation(false)
        .with_error_events_to_status(false)
        .with_error_records_to_exceptions(false)
        .with_location(false)
        .with_target(false)
        .with_threads(false)
        .with_tracked_inactivity(false)
}

/// Prepares spans for the queue. It marks root spans as server spans, and truncates text attributes because clients
/// control the length of some of them.
#[derive(Debug)]
struct SpanNormalizer<P>(P);

impl<P: SpanProcessor> SpanProcessor for SpanNormalizer<P> {
    fn on_start(&self, span: &mut Span, context: &Context) {
        self.0.on_start(span, context);
    }

    fn on_end(&self, mut span: SpanData) {
        if span.parent_span_id == SpanId::INVALID {
            span.span_kind = SpanKind::Server;
        }
        for attribute in &mut span.attributes {
            if let Value::String(text) = &attribute.value
                && let text = text.as_str()
                && text.len() > MAX_TEXT_BYTES
            {
                attribute.value = text[..text.floor_char_boundary(MAX_TEXT_BYTES)]
                    .to_string()
                    .into();
            }
        }
        self.0.on_end(span);
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.0.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.0.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.0.set_resource(resource);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};

    use opentelemetry::KeyValue;
    use opentelemetry::trace::Status;
    use opentelemetry_sdk::trace::{SimpleSpanProcessor, SpanExporter};
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[derive(Debug)]
    struct ChannelExporter(Sender<Vec<SpanData>>);

    impl SpanExporter for ChannelExporter {
        async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
            self.0.send(batch).unwrap();
            Ok(())
        }
    }

    fn collect_spans(ratio: f64, run: impl FnOnce()) -> Vec<SpanData> {
        let (sender, receiver) = channel();
        let layer = layer(
            SimpleSpanProcessor::new(ChannelExporter(sender)),
            "test",
            ratio,
        );
        let subscriber = tracing_subscriber::registry().with(layer);
        ::tracing::subscriber::with_default(subscriber, run);
        receiver.try_iter().flatten().collect()
    }

    #[test]
    fn child_span_joins_parent_trace() {
        let spans = collect_spans(1.0, || {
            let outer = ::tracing::info_span!("outer", id = "x", count = 3_i64);
            outer.in_scope(|| {
                ::tracing::info_span!("inner").in_scope(|| ::tracing::error!("no"));
            });
        });
        let (inner, outer) = (&spans[0], &spans[1]);
        assert_eq!((&*inner.name, &*outer.name), ("inner", "outer"));
        assert_eq!(inner.span_context.trace_id(), outer.span_context.trace_id());
        assert_eq!(inner.parent_span_id, outer.span_context.span_id());
        assert_eq!(outer.parent_span_id, SpanId::INVALID);
        assert_eq!(
            [&inner.span_kind, &outer.span_kind],
            [&SpanKind::Internal, &SpanKind::Server]
        );
        assert_eq!(inner.status, Status::error(""));
        assert_eq!(
            outer.attributes,
            [KeyValue::new("id", "x"), KeyValue::new("count", 3)]
        );
    }

    #[test]
    fn sampling_keeps_or_drops_entire_traces() {
        let nested = || {
            let outer = ::tracing::info_span!("outer");
            outer.in_scope(|| ::tracing::info_span!("inner").in_scope(|| {}));
        };
        assert!(collect_spans(0.0, nested).is_empty());
        for _ in 0..50 {
            assert!(matches!(collect_spans(0.5, nested).len(), 0 | 2));
        }
    }

    #[test]
    fn long_texts_are_truncated_and_log_events_are_omitted_in_spans() {
        let spans = collect_spans(1.0, || {
            ::tracing::info_span!("request", path = "€".repeat(1000)).in_scope(|| {
                ::tracing::error!(error = "secret", "secret");
                ::tracing::error!(error = "secret");
            });
        });
        assert_eq!(
            spans[0].attributes,
            [KeyValue::new("path", "€".repeat(341))]
        );
        assert!(!format!("{spans:?}").contains("secret"));
    }
}
