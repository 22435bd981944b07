"""Decides whether a name can be that of a new service.

The name also becomes that of a Python package, containers, a database and its role, a Kafka user and group, a directory of data,
a test suite and some variables. It must be valid and free in all of these places.
"""

import keyword
import re
import sys
from importlib.util import find_spec

from board_cli.errors import CliError
from board_cli.services import DIRECTORY, GROUPS, ROOT, SERVICES

NAME = re.compile(r"[a-z][a-z0-9]*(-[a-z0-9]+)*")
NAME_MAX = 30  # Kubernetes allows 63 characters, which also hold the Helm release and a suffix such as -migrate.
RESERVED = {
    "the data directory": "drill keys ledger lessons log purge run secrets simulation uploads",
    "a build": "build data dist",
    "Docker Compose or Helm": "commands kafka postgresql service setup test",
    "YAML": "false n no null off on true y yes",
    "PostgreSQL": "current-role current-user none public session-user template0 template1",
    "Kafka's users and groups": "admin my-group",
    "the variable DATABASE_URL": "database",
    "the test runner": "manage unit",
}
RESERVED_PREFIXES = ("board-", "broker-", "pg-", "servicekit-", "tinykraft-")
RESERVED_SUFFIXES = ("-database", "-jobs", "-keys", "-migrate", "-worker")
# What is in these directories has a name as a distribution, as a test suite, or as a module that the tests import.
NAMING_DIRECTORIES = ("", "libs", "tests", "tests/support", "tools")


def package_of(name: str) -> str:
    return name.replace("-", "_")


def check(name: str, compose_text: str) -> None:
    """Raise CliError unless a new service may have this name. `compose_text` is that of the Compose files."""
    if not NAME.fullmatch(name):
        similar = re.sub(r"[\s_]+", "-", name.strip().lower())
        example = similar if NAME.fullmatch(similar) else "word-count"
        raise CliError(f"{name!r} is not allowed; begin with a letter, and use only a-z, 0-9 and single hyphens, as in {example}")
    if len(name) > NAME_MAX:
        raise CliError(f"{name} has {len(name)} characters; at most {NAME_MAX} are allowed")
    if conflict := _conflict(name, compose_text):
        raise CliError(f"{name} {conflict}; choose another name")


def _conflict(name: str, compose_text: str) -> str | None:
    """Return what has this name already, as the rest of a sentence that begins with the name."""
    package = package_of(name)
    in_checkout = {package_of(path.stem) for directory in NAMING_DIRECTORIES for path in (ROOT / directory).glob("*")}
    in_compose = rf"^  {name}(-client|-password)?:|\b{package.upper()}_(URL|PORT)\b"
    affixes = [*filter(name.startswith, RESERVED_PREFIXES), *filter(name.endswith, RESERVED_SUFFIXES)]
    is_module = package in sys.stdlib_module_names or find_spec(package) is not None
    conflicts = [
        (name in SERVICES or (DIRECTORY / name).exists(), f"is taken: services/{name} exists"),
        (name in GROUPS, "is taken by the consumer group of a service"),
        (keyword.iskeyword(package), "is a keyword of Python"),
        *((name in words.split(), f"is reserved for {user}") for user, words in RESERVED.items()),
        (affixes, f"has {''.join(affixes[:1])}, which is reserved for the board's own names"),
        (is_module, f"would hide the Python module {package}"),
        (package in in_checkout, "is the name of another part of this repository"),
        (re.search(in_compose, compose_text, re.MULTILINE), "is taken in docker-compose.yml"),
    ]
    return next((text for applies, text in conflicts if applies), None)
