"""Gives Schemathesis a real picture to upload. The OpenAPI document can only say that the body is binary."""

from typing import Any

import schemathesis
from photos import photo


@schemathesis.hook
def before_call(context: Any, case: schemathesis.Case, kwargs: dict[str, Any]) -> None:
    is_upload = (case.method, case.path) == ("POST", "/v1/pictures")
    if is_upload and case.meta.generation.mode.is_positive:
        case.body = photo()
