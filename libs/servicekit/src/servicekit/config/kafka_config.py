"""Reads the file of Kafka client properties that BOARD_KAFKA_CONFIG names, once, when a project's first client needs it.

Its values override our defaults and the setting KAFKA_OPTIONS in every client. Values that could lose records are refused.
"""

import os
from functools import cache
from typing import TYPE_CHECKING

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

if TYPE_CHECKING:
    from tinykraft_wire.client.client_file import ClientFile

NAME = "BOARD_KAFKA_CONFIG"


def client_file() -> "ClientFile | None":
    """Return the file that the Django setting or else the variable names, or None. Raises ImproperlyConfigured if it is bad."""
    path = str(getattr(settings, NAME, "") or os.environ.get(NAME, "")).strip()
    return _read(path) if path else None


def for_producer() -> dict[str, str]:
    """The file's settings for a producer or an admin client. Raises ImproperlyConfigured if the file is invalid."""
    return file.for_producer() if (file := client_file()) else {}


def for_consumer() -> dict[str, str]:
    """The file's settings for a consumer. Raises ImproperlyConfigured if the file is invalid."""
    return file.for_consumer() if (file := client_file()) else {}


@cache
def _read(path: str) -> "ClientFile | None":
    if path == os.devnull or (os.path.isfile(path) and not os.path.getsize(path)):
        return None
    from confluent_kafka import Consumer, Producer  # noqa: PLC0415 - only a project with the file needs them
    from tinykraft_wire.client.client_file import ClientFile, ClientFileError  # noqa: PLC0415

    try:
        file = ClientFile.read(path)
        file.try_out(Producer, Consumer)
    except ClientFileError as error:
        raise ImproperlyConfigured(f"{NAME}: {error}") from None
    return file
