"""Adds what OpenAPI cannot express: a picture must be one, an attachment must not, and `period` excludes `date`."""

from typing import Any

import schemathesis
from photos import photo


@schemathesis.hook
def before_call(context: Any, case: schemathesis.Case, kwargs: dict[str, Any]) -> None:
    is_upload = (case.method, case.path) == ("POST", "/v1/pictures")
    if is_upload and case.meta.generation.mode.is_positive:
        case.body = photo()
    is_attachment = (case.method, case.path) == ("POST", "/v1/files")
    if is_attachment and case.meta.generation.mode.is_positive:
        case.body = b"a text"  # Schemathesis generates pictures too.
    asks_for_period = case.path == "/v1/popular" and "period" in (case.query or {})
    if asks_for_period and case.meta.generation.mode.is_positive:
        case.query.pop("date", None)
