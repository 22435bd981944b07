"""Tests servicekit's public API: each package lists its names in `__all__`, and imports them lazily on first use."""

import pkgutil
import subprocess
import sys
from importlib import import_module

import pytest
from servicekit.exports import PUBLIC_PACKAGES


@pytest.mark.parametrize("package", ["outbox", "inbox", "consuming", "projections", "envelope", "testing"])
def test_every_listed_name_can_be_imported(package):
    names = {}
    exec(f"from servicekit.{package} import *", names)
    assert names.keys() - {"__builtins__"} == set(import_module(f"servicekit.{package}").__all__)


def test_unknown_name_raises_import_error():
    with pytest.raises(ImportError, match=r"cannot import name 'publsh' from 'servicekit\.outbox'"):
        from servicekit.outbox import publsh  # noqa: F401


@pytest.mark.parametrize(
    "name", ["Change", "DocumentProjection", "Found", "ProjectionStore", "Ranking", "ReadResult", "Reference", "live_store"]
)
def test_import_from_the_wrong_package_names_the_right_one(name):
    with pytest.raises(ImportError, match=rf"'{name}' from 'servicekit\.consuming'; import it from 'servicekit\.projections'"):
        exec(f"from servicekit.consuming import {name}")


def test_no_module_has_the_name_of_an_export():
    """Importing that module from its package would fail with the advice to import it from another one."""
    packages = [import_module(package) for package in PUBLIC_PACKAGES]
    modules = {module.name for package in packages for module in pkgutil.iter_modules(package.__path__)}
    assert modules.isdisjoint(name for package in packages for name in package.__all__)


@pytest.mark.ci
def test_describing_a_projection_needs_no_settings_and_no_kafka_client():
    """Importing the classes with which a service declares a read model must not load Celery, Kafka's client or Django models."""
    program = """import sys, servicekit.inbox, servicekit.outbox
from servicekit.projections import Change, DocumentProjection
print(sorted({"celery", "confluent_kafka", "servicekit.outbox.models"} & sys.modules.keys()))"""
    assert subprocess.check_output([sys.executable, "-c", program], env={}, text=True) == "[]\n"
