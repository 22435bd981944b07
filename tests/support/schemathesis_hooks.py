"""Adds what an OpenAPI document cannot express: a real picture to upload, and that `period` and `date` exclude each other."""

from typing import Any

import schemathesis
from photos import photo


@schemathesis.hook
def before_call(context: Any, case: schemathesis.Case, kwargs: dict[str, Any]) -> None:
    is_upload = (case.method, case.path) == ("POST", "/v1/pictures")
    if is_upload and case.meta.generation.mode.is_positive:
        case.body = photo()
    asks_for_period = case.path == "/v1/popular" and "period" in (case.query or {})
    if asks_for_period and case.meta.generation.mode.is_positive:
        case.query.pop("date", None)
