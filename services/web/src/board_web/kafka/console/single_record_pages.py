"""Console page that shows one whole record, or says why an offset has none.

`?format=` chooses how the value is shown, and `?download=` returns stored bytes. Both are for readers who may see raw records.
"""

from base64 import b64encode
from dataclasses import replace
from http import HTTPStatus
from typing import Any

from django.core.exceptions import BadRequest, PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import render
from django.utils.http import content_disposition_header
from tinykraft_cluster.records import scan
from tinykraft_cluster.values import Partition
from tinykraft_wire.record.records import Record

from board_web.kafka.console import contents, formatting, snapshots
from board_web.kafka.console.access import readable
from board_web.kafka.console.backend import backend
from board_web.kafka.console.brokers import ask_leader
from board_web.kafka.console.record_pages import OFFSET_DIGITS_MAX, shows_raw

TEMPLATE = "console/record.html"
FORMATS = {"text": formatting.as_text, "hex": formatting.as_hex}


@readable
def show(request: HttpRequest, topic: str, partition: int, offset: int) -> HttpResponse:
    cluster = snapshots.shown(request).cluster
    partition_state = cluster.partitions.get((topic, partition))
    if partition_state is None or offset >= 10**OFFSET_DIGITS_MAX:
        raise Http404
    for_staff, is_download = shows_raw(request, topic), "download" in request.GET
    if is_download and not for_staff:
        raise PermissionDenied
    context: dict[str, Any] = {"topic": topic, "partition": partition_state, "offset": offset}
    response = ask_leader(cluster, partition_state, lambda connection: scan(connection, (topic, partition), offset, 1))
    if response is None:
        return render(request, TEMPLATE, context, status=HTTPStatus.SERVICE_UNAVAILABLE)

    excerpt, next_offset = response
    record = excerpt.records[0] if excerpt.records else None
    if record is None or record.offset > offset:
        context |= {"excerpt": excerpt, "next_offset": None if record is None else record.offset}
        return render(request, TEMPLATE, context, status=HTTPStatus.NOT_FOUND)
    if is_download:
        if not isinstance(record, Record):
            raise Http404
        return _download(partition_state, record, request.GET["download"])

    (entry,) = contents.entries(topic, [record], for_staff=for_staff, limits=contents.WHOLE)
    if isinstance(record, Record):
        context |= backend().record_context(cluster, partition_state, record)
        if for_staff:
            context["raw"] = record
            entry = _in_format(entry, record, request.GET.get("format", ""))
    context |= {
        "entry": contents.with_outcome(entry, excerpt),
        "next_offset": next_offset if next_offset < excerpt.log_end else None,
        "has_tasks": backend().has_tasks(topic),
    }
    return render(request, TEMPLATE, context)


def _in_format(entry: contents.Entry, record: Record, name: str) -> contents.Entry:
    if not name:
        return entry
    if name not in FORMATS:
        raise BadRequest(f"format: {name!r} is neither text nor hex")
    return replace(entry, value=FORMATS[name](record.value, contents.WHOLE))


def _download(partition: Partition, record: Record, part: str) -> HttpResponse:
    """Return the bytes of the key or the value, or the whole record as JSON with its bytes in Base64."""
    response: HttpResponse
    if part == "record":
        response, extension = JsonResponse(_document(partition, record), json_dumps_params={"indent": 2}), "json"
    elif part in ("key", "value"):
        data = record.key if part == "key" else record.value
        if data is None:
            raise Http404  # An empty file would pass null off as an empty value.
        response, extension = HttpResponse(data, content_type="application/octet-stream"), "bin"
    else:
        raise BadRequest(f"download: {part!r} is not key, value or record")
    filename = f"{partition.topic}-{partition.index}-{record.offset}-{part}.{extension}"
    response["Content-Disposition"] = str(content_disposition_header(as_attachment=True, filename=filename))
    response["Cache-Control"] = "private, no-store"
    return response


def _document(partition: Partition, record: Record) -> dict[str, Any]:
    return {
        "topic": partition.topic,
        "partition": partition.index,
        "offset": record.offset,
        "timestamp": record.timestamp,
        "key_base64": _base64(record.key),
        "value_base64": _base64(record.value),
        "headers": [{"name": name, "value_base64": _base64(value)} for name, value in record.headers],
    }


def _base64(data: bytes | None) -> str | None:
    return None if data is None else b64encode(data).decode()
