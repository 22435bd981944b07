"""Converts a value of BOARD_UPLOADS (a directory or an s3:// URL) into an entry of Django's STORAGES, without importing boto3."""

import re
from importlib.util import find_spec
from typing import Any

from django.core.exceptions import ImproperlyConfigured

DIRECTORY_BACKEND = "board_web.forum.pictures.files.DurableStorage"
# s3://bucket/optional/prefix. No segment of the prefix may be `.` or `..`, or contain a backslash, `?`, `#` or `@`.
_BUCKET_URL = re.compile(r"s3://(?P<bucket>[a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(?P<prefix>(/(?!\.\.?(/|$))[^/\\?#@]+)*)/*")


def is_url(location: str) -> bool:
    """Return whether the location is meant as a URL. A mistyped URL counts, so that it does not become a directory's name."""
    return "://" in location or location.lower().startswith("s3:")


def bucket_settings(location: str) -> dict[str, Any]:
    """Return the STORAGES entry for a bucket's URL. Raises ImproperlyConfigured if it is invalid or boto3 is missing."""
    if (found := _BUCKET_URL.fullmatch(location)) is None:
        shown = re.sub(r"//.*@", "//…@", location)  # Hides any credentials in the URL.
        raise ImproperlyConfigured(
            f"BOARD_UPLOADS={shown!r} is not allowed; a directory or s3://bucket/prefix is. "
            "The server belongs in AWS_ENDPOINT_URL, and the credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        )
    if not (find_spec("storages") and find_spec("boto3")):
        raise ImproperlyConfigured(f"{location} needs the extra s3; install it with: pip install 'CHECKOUT_OR_WHEEL[s3]'")
    options = {"bucket_name": found["bucket"], "location": found["prefix"].lstrip("/")}
    return {"BACKEND": "board_web.shared.uploads.bucket.BucketStorage", "OPTIONS": options}
