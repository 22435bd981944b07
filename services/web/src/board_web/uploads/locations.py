"""Turns a value of BOARD_UPLOADS into an entry of Django's STORAGES, without importing boto3."""

import re
from importlib.util import find_spec
from typing import Any

from django.core.exceptions import ImproperlyConfigured

DIRECTORY_BACKEND = "board_web.pictures.files.DurableStorage"
_BUCKET_URL = re.compile(r"s3://(?P<bucket>[a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(?P<prefix>(/(?!\.\.?(/|$))[^/\\?#@]+)*)/*")


def is_url(location: str) -> bool:
    """Also true for a mistyped URL, which must not become the name of a directory."""
    return "://" in location or location.lower().startswith("s3:")


def bucket_settings(location: str) -> dict[str, Any]:
    """Raises ImproperlyConfigured if this is not the URL of a bucket, or if the extra `s3` is not installed."""
    if (found := _BUCKET_URL.fullmatch(location)) is None:
        shown = re.sub(r"//.*@", "//…@", location)
        raise ImproperlyConfigured(
            f"BOARD_UPLOADS={shown!r} is not allowed; a directory or s3://bucket/prefix is. "
            "The server belongs in AWS_ENDPOINT_URL, and the credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        )
    if not (find_spec("storages") and find_spec("boto3")):
        raise ImproperlyConfigured(f"{location} needs the extra s3; install it with: pip install 'CHECKOUT_OR_WHEEL[s3]'")
    options = {"bucket_name": found["bucket"], "location": found["prefix"].lstrip("/")}
    return {"BACKEND": "board_web.uploads.bucket.BucketStorage", "OPTIONS": options}
