"""django-storages' S3 backend, adapted so that its callers can treat it like a directory.

Every failure is an OSError, a deletion erases all versions, and listings leave out the objects of other programs.
"""

import logging
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from datetime import datetime
from types import SimpleNamespace
from typing import Any

from boto3.s3.transfer import TransferConfig
from botocore import exceptions
from botocore.config import Config
from django.core.files import File
from servicekit.rest.problems import Unavailable
from servicekit.runtime.circuit_breaker import CircuitBreaker
from storages.backends.s3 import S3Storage

from board_web.shared.uploads import names

log = logging.getLogger(__name__)
CONNECT_TIMEOUT_SECONDS, READ_TIMEOUT_SECONDS, ATTEMPTS = 2, 5, 2
# After a timeout a circuit breaker fails all calls at once, so that requests for pictures do not occupy every thread.
BREAKER_OPEN_SECONDS = 10.0
CONNECTIONS_MAX = 32
# A larger download goes to a temporary file.
MEMORY_BYTES_MAX = 1 << 20
# Above the size of any file, to rule out multipart uploads: an interrupted one leaves parts that erasing a file would miss.
MULTIPART_THRESHOLD_BYTES = 1 << 30
_CHECKSUM_SETTINGS = ("request_checksum_calculation", "response_checksum_validation")
_CREDENTIALS = "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
_REMEDIES = {
    "NoSuchBucket": "create the bucket, or correct its name or AWS_ENDPOINT_URL",
    "InvalidAccessKeyId": _CREDENTIALS,
    "SignatureDoesNotMatch": _CREDENTIALS,
    "AuthorizationHeaderMalformed": "check AWS_DEFAULT_REGION",
    "AccessDenied": "allow this key to list, get, put and delete objects and their versions",
    "403": f"{_CREDENTIALS}, and their permissions",
}


class BucketUnavailable(OSError, Unavailable):
    """The bucket rejects a request or does not respond. Pages and the REST API respond with 503, and workers retry."""


def _is_unsupported(error: Any) -> bool:
    """Return whether the error means that versions cannot be listed. A bucket without versioning needs no such permission."""
    return error.response["Error"].get("Code") in ("NotImplemented", "MethodNotAllowed", "AccessDenied")


class BucketStorage(S3Storage):  # type: ignore[misc] # django-storages has no type annotations
    """Its methods raise FileNotFoundError for a missing file, and BucketUnavailable for any other failure."""

    # boto3 finds the credentials by itself, and then reports an incomplete pair clearly.
    access_key = secret_key = security_token = None

    def __init__(self, **options: Any) -> None:
        client = Config(
            connect_timeout=CONNECT_TIMEOUT_SECONDS,
            read_timeout=READ_TIMEOUT_SECONDS,
            retries={"mode": "standard", "total_max_attempts": ATTEMPTS},
            max_pool_connections=CONNECTIONS_MAX,
        )
        transfer = TransferConfig(multipart_threshold=MULTIPART_THRESHOLD_BYTES, use_threads=False)
        super().__init__(client_config=client, transfer_config=transfer, **options)
        # The base class keeps a boto3 session per thread, each taking megabytes. Share one: its client is thread-safe.
        self._connections = SimpleNamespace()
        self._breaker = CircuitBreaker(1, BREAKER_OPEN_SECONDS, half_open=False)  # Opens after one failure.

    def _create_session(self) -> Any:
        """Turn off boto3's checksums for a server other than Amazon's, unless the operator has configured them.

        Over HTTPS they are trailers of a chunked upload, which many servers refuse or store as part of the file. Without them the
        signature covers the content's SHA-256.
        """
        session = super()._create_session()
        botocore_session = session._session
        profile = botocore_session.get_scoped_config()
        variables = ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3")
        if self.endpoint_url or any(map(os.environ.get, variables)) or profile.keys() & {"endpoint_url", "services"}:
            for name in _CHECKSUM_SETTINGS:
                if not os.environ.get(f"AWS_{name.upper()}") and name not in profile:
                    botocore_session.set_config_variable(name, "when_required")
        return session

    def _open(self, name: str, mode: str = "rb") -> "File[bytes]":
        """Download the file now. The base class waits for the first read, when a response has already sent its status."""
        with self._translating_errors(), ExitStack() as on_failure:
            copy = on_failure.enter_context(tempfile.SpooledTemporaryFile(MEMORY_BYTES_MAX))
            with closing(self._client.get_object(**self._object(name))["Body"]) as body:
                shutil.copyfileobj(body, copy)
            copy.seek(0)
            on_failure.pop_all()
        return File(copy, name)

    def _save(self, name: str, content: Any) -> str:
        with self._translating_errors():
            return str(super()._save(name, content))

    def delete(self, name: str) -> None:
        """Erase every version. In a versioned bucket a plain deletion would only hide the file behind a delete marker."""
        with self._translating_errors():
            versions = self._versions(name)
            for version in versions:
                self._client.delete_object(**self._object(name), VersionId=version)
            # A server without versioning may answer a listing of versions with an empty one.
            if not versions and super().exists(name):
                self._client.delete_object(**self._object(name))
            if (versions and self._versions(name)) or super().exists(name):
                raise self._unavailable(f"keeps {name} after its deletion; turn off Object Lock and other retention rules")

    def _versions(self, name: str) -> list[str]:
        """Return the ids of a file's versions and delete markers. The list is empty if the bucket keeps no versions of it."""
        key = self._normalize_name(name)
        try:
            found = [entry for entry in self._list_versions(key, "Versions", "DeleteMarkers") if entry["Key"] == key]
        except exceptions.ClientError as error:
            if not _is_unsupported(error) or (super().exists(name) and self._has_version(name)):
                raise
            return []
        # The latest version is deleted last, so that after an interruption the file is still listed, and is deleted again later.
        return [entry["VersionId"] for entry in sorted(found, key=lambda entry: entry["IsLatest"]) if entry.get("VersionId")]

    def _has_version(self, name: str) -> bool:
        return bool(self._client.head_object(**self._object(name)).get("VersionId"))

    def _list_versions(self, prefix: str, *kinds: str) -> Iterator[dict[str, Any]]:
        for page in self._client.get_paginator("list_object_versions").paginate(Bucket=self.bucket_name, Prefix=prefix):
            for kind in kinds:
                yield from page.get(kind, ())

    def hidden_files(self, directory: str) -> list[str]:
        """Return the names of the board's files below a directory that are behind a delete marker, where no listing shows them.

        A lifecycle rule or another program leaves such markers. The list is empty if versions cannot be listed.
        """
        prefix = self._normalize_name(f"{directory}/")
        with self._translating_errors():
            try:
                keys = [marker["Key"] for marker in self._list_versions(prefix, "DeleteMarkers") if marker["IsLatest"]]
            except exceptions.ClientError as error:
                if not _is_unsupported(error):
                    raise
                return []
        return [name for key in keys if names.is_ours(name := f"{directory}/{key.removeprefix(prefix)}")]

    def exists(self, name: str) -> bool:
        with self._translating_errors():
            return bool(super().exists(name))

    def size(self, name: str) -> int:
        with self._translating_errors():
            return int(super().size(name))

    def get_modified_time(self, name: str) -> datetime:
        with self._translating_errors():
            modified: datetime = super().get_modified_time(name)
        return modified

    def listdir(self, name: str) -> tuple[list[str], list[str]]:
        with self._translating_errors():
            directories, files = super().listdir(name)
        return directories, [file for file in files if names.is_ours(f"{name}/{file}")]

    def url(self, name: str, *args: Any, **options: Any) -> str:
        """Raises ValueError, because a presigned URL would bypass the permission checks of the views."""
        raise ValueError(f"{name} has no URL in the bucket; serve it through a view")

    @property
    def _client(self) -> Any:
        try:
            return self.connection.meta.client
        except ValueError as error:
            raise self._unavailable(f"cannot be used: {error}; check AWS_ENDPOINT_URL and AWS_DEFAULT_REGION") from error

    def _object(self, name: str) -> dict[str, str]:
        return {"Bucket": self.bucket_name, "Key": self._normalize_name(name)}

    @contextmanager
    def _translating_errors(self) -> Iterator[None]:
        if self._breaker.is_open():
            raise self._unavailable("does not answer: a request has just timed out")
        try:
            endpoint = self._client.meta.endpoint_url
            yield
        except exceptions.ClientError as error:
            code = error.response.get("Error", {}).get("Code")
            if code in ("NoSuchKey", "404") and error.operation_name in ("GetObject", "HeadObject"):
                raise FileNotFoundError(str(error)) from error
            remedy = _REMEDIES.get(code, "check the server and the settings of the bucket")
            raise self._unavailable(f"at {endpoint} refuses: {str(error).rstrip('.')}; {remedy}") from error
        except (exceptions.NoCredentialsError, exceptions.PartialCredentialsError) as error:
            raise self._unavailable(f"needs credentials; {_CREDENTIALS}") from error
        except (exceptions.ConnectionError, exceptions.HTTPClientError) as error:
            if isinstance(error, exceptions.ConnectTimeoutError | exceptions.ReadTimeoutError):
                self._breaker.record_failure()
            raise self._unavailable(f"does not answer: {error}; check the server and AWS_ENDPOINT_URL") from error
        except exceptions.BotoCoreError as error:
            raise self._unavailable(f"cannot be used: {error}") from error

    def _unavailable(self, problem: str) -> BucketUnavailable:
        """Also log the cause, which an error page does not show."""
        cause = f"s3://{self.bucket_name}/{self.location} {problem}"
        log.warning("%s", cause)
        return BucketUnavailable(cause)
