"""Tests that what a fork server prepares for all services does not change any of them. Each test runs a new Python."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.full
# Prepares like a fork server, unless it is the program that has replaced that process.
MANAGE = """
import os, sys
from servicekit.runtime import command_line
if "IS_FORKED" not in os.environ:
    os.environ["IS_FORKED"] = "1"
    from servicekit.config import preloading
    preloading.import_rest_framework()
command_line.main("own_settings")
"""
SHOW = """
import sys
from rest_framework.views import APIView
print(APIView.permission_classes[0].__name__, "servicekit.config.preloading" in sys.modules)
"""
ONLY_STAFF = '["rest_framework.permissions.IsAdminUser"]'


def python(*arguments, cwd=None):
    done = subprocess.run([sys.executable, *arguments], cwd=cwd, capture_output=True, text=True, timeout=100, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("", "IsAuthenticatedOrReadOnly True"),
        (f'REST_FRAMEWORK["DEFAULT_PERMISSION_CLASSES"][:] = {ONLY_STAFF}', "IsAdminUser False"),
        (f'REST_FRAMEWORK = {{"DEFAULT_PERMISSION_CLASSES": {ONLY_STAFF}}}', "IsAdminUser False"),
    ],
    ids=["unchanged", "changed-in-place", "replaced"],
)
def test_service_shares_the_rest_framework_only_if_it_has_the_same_settings(tmp_path, change, expected):
    (tmp_path / "manage.py").write_text(MANAGE)
    (tmp_path / "own_settings.py").write_text(f"from servicekit.settings import *\n{change}\n")
    assert python("manage.py", "shell", "--verbosity", "0", "--command", SHOW, cwd=tmp_path) == [expected]


def test_imports_read_only_the_settings_that_are_compared_later():
    code = """
from django.conf import LazySettings
from servicekit.config import preloading
read, getattr = set(), LazySettings.__getattr__
LazySettings.__getattr__ = lambda self, name: read.add(name) or getattr(self, name)
preloading.import_rest_framework()
print(*sorted(filter(str.isupper, read)))
"""
    # With DEBUG, Django would only check the signature of a signal's receiver.
    assert python("-c", code) == ["DEBUG REST_FRAMEWORK SPECTACULAR_SETTINGS"]


def test_forked_processes_seed_the_random_numbers_of_librdkafka_themselves():
    code = """
import ctypes, os, time
from confluent_kafka import Producer
from servicekit.config import preloading
preloading.initialize_openssl()
for _ in range(4):
    if not os.fork():
        Producer({"log_level": 0})
        print(ctypes.CDLL(None).rand(), flush=True)
        os._exit(0)
    os.wait()
    time.sleep(0.002)  # The seed is the millisecond.
"""
    assert len(set(python("-c", code))) > 1
