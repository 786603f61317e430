"""Receives spans over OTLP, with OpenTelemetry's own definitions of the service."""

import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

import grpc
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc

from members import PORTS, Lab


@dataclass
class Span:
    name: str
    trace: str
    id: str
    parent: str
    seconds: float
    links: list[str]
    fields: dict[str, Any]
    """With those of its process."""
    has_failed: bool
    vendor_state: str


def fields(attributes: Any) -> dict[str, Any]:
    return {it.key: getattr(it.value, it.value.WhichOneof("value")) for it in attributes}


class Collector:
    def __init__(self, lab: Lab, tls: grpc.ServerCredentials | None = None) -> None:
        self.tls = tls
        self.headers: dict[str, str] = {}
        self.answers: list[grpc.StatusCode | int] = []
        """For the next calls: an error, or how many spans to reject."""
        self.details = b""
        """The encoded `google.rpc.Status` that goes with an error."""
        self.lab, self.address = lab, f"127.0.0.1:{next(PORTS)}"
        self.flags = "--enable-distributed-tracing", f"--distributed-tracing-address={self.address}"
        self.spans: list[Span] = []
        self.answering = threading.Event()
        self.answering.set()
        lab.cleanup.callback(self.answering.set)
        self.start()

    def start(self) -> None:
        self.server = grpc.server(ThreadPoolExecutor(8))
        register: Any = trace_service_pb2_grpc.add_TraceServiceServicer_to_server
        register(self, self.server)
        if self.tls:
            self.server.add_secure_port(self.address, self.tls)
        else:
            self.server.add_insecure_port(self.address)
        self.server.start()
        self.lab.cleanup.callback(self.server.stop, 0)

    def Export(self, request: Any, context: Any) -> object:
        self.answering.wait()
        self.headers = dict(context.invocation_metadata())
        answer = self.answers.pop(0) if self.answers else 0
        if isinstance(answer, grpc.StatusCode):
            if self.details:
                context.set_trailing_metadata([("grpc-status-details-bin", self.details)])
            context.abort(answer, "as the test asks")
        for group in request.resource_spans:
            for it in (span for scope in group.scope_spans for span in scope.spans):
                ids = it.trace_id.hex(), it.span_id.hex(), it.parent_span_id.hex()
                seconds = (it.end_time_unix_nano - it.start_time_unix_nano) / 1e9
                links = [link.span_id.hex() for link in it.links]
                known = fields(group.resource.attributes) | fields(it.attributes)
                has_failed = it.status.code == it.status.STATUS_CODE_ERROR
                span = Span(it.name, *ids, seconds, links, known, has_failed, it.trace_state)
                self.spans.append(span)
        partial: Any = {"rejected_spans": answer}
        return trace_service_pb2.ExportTraceServiceResponse(partial_success=partial)

    def named(self, name: str, **wanted: object) -> list[Span]:
        return [it for it in self.spans if it.name == name and wanted.items() <= it.fields.items()]

    def path_to(self, span: Span) -> list[Span]:
        """From the highest ancestor that has arrived, down to `span`."""
        parents = [it for it in self.spans if (it.trace, it.id) == (span.trace, span.parent)]
        return [*self.path_to(parents[0]), span] if parents else [span]
