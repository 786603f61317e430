//! The place of a span in a distributed trace, which also decides whether it is exported.

use std::collections::HashMap;

use hyper::HeaderMap;
use opentelemetry::Context;
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt, TraceFlags, TraceId, TraceState};
use opentelemetry_sdk::propagation::TraceContextPropagator;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// The parent of a span. Unlike a parent in `tracing`, it may end first, or be on another member.
#[derive(Clone, Debug)]
pub enum Parent {
    /// Nothing: the span stays in this member, and is not exported.
    Local,
    /// A new trace, which is exported.
    Root,
    /// A span that is exported.
    Exported(SpanContext),
}

impl Parent {
    /// The name of the W3C's header.
    pub const HEADER: &str = "traceparent";

    fn of_context(context: &Context) -> Option<Parent> {
        let span = Some(context.span().span_context().clone()).filter(SpanContext::is_valid)?;
        Some(if span.is_sampled() { Parent::Exported(span) } else { Parent::Local })
    }

    pub fn of(span: &Span) -> Parent {
        Parent::of_context(&span.context()).unwrap_or(Parent::Local)
    }

    /// The parent in this value of [`Parent::HEADER`]; `None` if that is malformed.
    pub fn parse(header: &str) -> Option<Parent> {
        let headers = HashMap::from([(Parent::HEADER.to_owned(), header.to_owned())]);
        Parent::of_context(&TraceContextPropagator::new().extract(&headers))
    }

    /// The parent in the `headers` of a call, with the state that its vendors have attached.
    pub fn of_headers(headers: &HeaderMap) -> Option<Parent> {
        headers.get(Parent::HEADER)?;
        let text =
            |name: &str| Some((name.to_owned(), headers.get(name)?.to_str().ok()?.to_owned()));
        let known =
            HashMap::<_, _>::from_iter([Parent::HEADER, "tracestate"].into_iter().filter_map(text));
        Parent::of_context(&TraceContextPropagator::new().extract(&known))
    }

    /// The value of [`Parent::HEADER`]; empty unless this is an exported span.
    pub fn header(&self) -> String {
        let mut headers = HashMap::new();
        if self.is_exported() {
            TraceContextPropagator::new().inject_context(&self.context(), &mut headers);
        }
        headers.remove(Parent::HEADER).unwrap_or_default()
    }

    pub const fn is_exported(&self) -> bool {
        !matches!(self, Parent::Local)
    }

    fn context(&self) -> Context {
        let span = match self {
            Parent::Root => return Context::new(),
            Parent::Exported(span) => span.clone(),
            // To prevent the export, use a dummy parent that is marked as not sampled. The SDK's
            // sampler follows the parent.
            Parent::Local => {
                let flags = TraceFlags::NOT_SAMPLED;
                SpanContext::new(TraceId::from(1), SpanId::from(1), flags, true, TraceState::NONE)
            }
        };
        Context::new().with_remote_span_context(span)
    }

    /// Puts a new `span` below this parent.
    pub fn adopt(&self, span: Span) -> Span {
        // This fails if the member exports no spans, and then no parent matters.
        let _ = span.set_parent(self.context());
        span
    }
}
