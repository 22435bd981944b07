"""Prepares libraries in a fork server, so that the forked services share that memory although they have different settings.

The REST framework copies its settings into its classes when it is imported. All of the board's services have the same ones, so
they can share those classes, which saves 2 MB in each process. A service with other settings restarts as a new program.
"""

import os
import sys
from copy import deepcopy
from importlib import import_module
from typing import Any

from confluent_kafka import Producer
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_public_key
from django.conf import settings
from django.utils.functional import empty

from servicekit.config import rest_settings

# These modules, and those that they import, read no other Django setting while they are imported. A test checks that.
MODULES = (
    *("rest_framework.apps", "rest_framework.checks", "rest_framework.generics", "rest_framework.templatetags.rest_framework"),
    *("drf_spectacular.apps", "drf_spectacular.checks", "drf_spectacular.views"),
    *("servicekit.service.management.commands.web", "servicekit.consuming.replay_api", "servicekit.projections.report_api"),
    *("servicekit.rest.cors", "servicekit.rest.unknown_names"),
)
_imported_with: dict[str, Any] = {}  # The settings with which this process has imported MODULES; empty if it has not.


def import_rest_framework() -> None:
    """Import MODULES with the shared settings, and leave Django unconfigured again."""
    # These are copies, because a service's settings module may change the originals in place.
    _imported_with["REST_FRAMEWORK"] = deepcopy(rest_settings.REST_FRAMEWORK)
    _imported_with["SPECTACULAR_SETTINGS"] = deepcopy(rest_settings.SPECTACULAR_SETTINGS)
    settings.configure(**_imported_with)
    try:
        for name in MODULES:
            import_module(name)
    finally:
        settings._wrapped = empty  # Django has no public way to undo `configure`.


def initialize_openssl() -> None:
    """Make cryptography and librdkafka set up their own copies of OpenSSL, which each does at its first use."""
    key = Ed25519PrivateKey.generate().public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    load_pem_public_key(key)
    # The producer has no broker, and its threads end when it is freed. librdkafka seeds its random numbers only once in a
    # process, so that must be left to each forked one.
    Producer({"enable.random.seed": False, "log_level": 0})


def restart_if_settings_differ() -> None:
    """Replace this process with a new Python if the REST framework was imported with other settings than the service's."""
    if any(getattr(settings, name, None) != value for name, value in _imported_with.items()):
        os.execv(sys.executable, [sys.executable, *sys.argv])
