"""Asks the code of a checkout what it offers. `surface` runs each probe in that checkout's interpreter, and reads its JSON.

An entry is a path of names, joined by " > ", with facts that `surface.breaks` knows. A probe for a snapshot (`own`) lists what
is promised; otherwise it also lists aliases and hidden options, which keep a promise as well.
"""

import argparse
import ast
import contextlib
import dis
import importlib.util
import inspect
import io
import json
import os
import pkgutil
import re
import runpy
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any
from unittest import mock

Entries = Iterator[tuple[str, dict[str, Any]]]
# The documented packages, with all their modules, and single documented modules.
PACKAGES = ("events", "servicekit", "tinykraft.testing", "tinykraft_cluster", "tinykraft_wire.client", "tinykraft_wire.record")
# Documented packages that earlier releases lack.
LATER_PACKAGES = ("board_events",)
MODULES = (
    *("simulation.cluster", "simulation.world"),
    *(f"tinykraft_celery.{name}" for name in ("admin", "cluster", "errors", "options", "transport")),
    *(f"tinykraft_wire.protocol.{name}" for name in ("api_keys", "codec", "errors", "messages.metadata")),
)
OURS = ("board_", "events", "servicekit", "simulation", "tinykraft")
# Commands of `./board` that parse their own arguments.
SCRIPTS = ("simulate", "bench", "page")
LIMITS = ("minimum", "maximum", "minLength", "maxLength", "minItems", "maxItems", "pattern", "default")


# HTTP.


def openapi(name: str, document: dict[str, Any]) -> Entries:
    """The operations of a document, with their parameters, bodies and responses."""
    schema = partial(_schema, document["components"]["schemas"])
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            key = f"{name} > {method.upper()} {path}"
            yield key, {}
            yield f"{key} > token", {"required": {} not in operation.get("security", [{}])}
            for one in operation.get("parameters", ()):
                yield from schema(f"{key} > {one['in']} {one['name']}", one["schema"], one.get("required", False), True)
            for content in operation.get("requestBody", {}).get("content", {}).values():
                yield from schema(f"{key} > body", content["schema"], True, True)
            for status, response in operation["responses"].items():
                if status != "default":
                    yield f"{key} > {status}", {}
                    for content in response.get("content", {}).values():
                        yield from schema(f"{key} > {status}", content["schema"], True, False)
    yield from schema(f"{name} > problem", {"$ref": "Problem"}, True, False)


def _schema(components: dict[str, Any], key: str, schema: dict[str, Any], required: bool, is_input: bool) -> Entries:
    parts = list(_parts(components, schema))
    merged = {name: value for part in parts for name, value in part.items()}
    types = sorted({part["type"] for part in parts if "type" in part} | ({"null"} if merged.get("nullable") else set()))
    if is_input:
        limits = {name: merged[name] for name in LIMITS if name in merged}
        yield key, {"required": required, "takes": types, **limits, **({"choices": merged["enum"]} if "enum" in merged else {})}
    else:
        yield key, {"always": required, "gives": types}
    for name, inner in merged.get("properties", {}).items():
        yield from _schema(components, f"{key} > {name}", inner, name in merged.get("required", ()), is_input)
    if "items" in merged:
        yield from _schema(components, f"{key} > []", merged["items"], True, is_input)


def _parts(components: dict[str, Any], schema: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """A schema, and those that it is made of. Alternatives that only say what is required have no facts of their own."""
    yield schema
    if "$ref" in schema:
        yield from _parts(components, components[schema["$ref"].rpartition("/")[2]])
    for inner in (*schema.get("allOf", ()), *schema.get("oneOf", ()), *schema.get("anyOf", ())):
        if inner.keys() != {"required"}:
            yield from _parts(components, inner)


def _routes(prefix: str, patterns: list[Any]) -> Iterator[str]:
    for one in patterns:
        route = prefix + re.sub(r":\w+>", ">", str(one.pattern))
        yield from _routes(route, one.url_patterns) if hasattr(one, "url_patterns") else [route]


def service(own: bool) -> Entries:
    """Routes, document and commands of the service whose `manage.py shell` this runs in."""
    from django.conf import settings
    from django.core.management import BaseCommand, get_commands, load_command_class
    from django.urls import get_resolver
    from drf_spectacular.generators import SchemaGenerator

    name = settings.SERVICE
    yield from ((f"route {name} > {route}", {}) for route in _routes("/", get_resolver().url_patterns))
    yield from openapi(f"http {name}", json.loads(json.dumps(SchemaGenerator().get_schema(public=True), default=str)))
    djangos = {key for key, _ in options("", BaseCommand().create_parser("", ""), own) if key}
    for command, app in get_commands().items():
        if app.startswith((name, "servicekit")):
            key = f"command {name} manage.py {command}"
            found = options(key, load_command_class(app, command).create_parser("manage.py", command), own)
            yield from ((one, facts) for one, facts in found if one.removeprefix(key) not in djangos)


def control_api(own: bool) -> Entries:
    """The routes of `tinykraft test-cluster` with their fields, if the checkout has that command."""
    if importlib.util.find_spec("tinykraft.testing.command"):
        from tinykraft.testing.command.cluster_calls import ClusterCalls
        from tinykraft.testing.command.fault_calls import FaultCalls
        from tinykraft.testing.command.node_calls import NodeCalls

        anything = mock.MagicMock()
        for calls in (ClusterCalls(anything, anything, anything), FaultCalls(anything), NodeCalls(anything, partitionable=True)):
            for route, function in calls.routes().items():
                yield f"http test-cluster > {route}", {}
                for field in inspect.signature(function).parameters.values():
                    yield f"http test-cluster > {route} > {field.name}", {"required": field.default is field.empty}


# Command lines.


def options(key: str, parser: argparse.ArgumentParser, own: bool) -> Entries:
    """The commands, options and positional arguments of a parser."""
    yield key, {}
    positionals = [action for action in parser._actions if not action.option_strings]
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for name, inner in action.choices.items():
                yield from options(f"{key} {name}", inner, own)
        elif not (own and action.help == argparse.SUPPRESS) and action.dest != "help":
            counts = {None: ["1"], "?": ["0", "1"], "+": ["1", "many"], "*": ["0", "1", "many"]}
            facts = {"required": action.required and action.nargs != "*", "values": counts.get(action.nargs, [str(action.nargs)])}
            facts |= {"choices": sorted(action.choices)} if action.choices else {}
            for name in action.option_strings or [f"argument {positionals.index(action) + 1}"]:
                yield f"{key} > {name}", facts


class _Parsing(BaseException):
    """Stops a command at its parser."""


def _options_of(key: str, main: Callable[[list[str]], object], words: list[str], own: bool) -> Entries:
    def stop(parser: argparse.ArgumentParser, *arguments: Any, **named: Any) -> None:
        raise _Parsing(parser)

    def run_script(executable: str, command: list[str], *environment: Any) -> None:
        with mock.patch("sys.argv", command[1:]), mock.patch("sys.path", [os.path.dirname(command[1]), *sys.path]):
            runpy.run_path(command[1], run_name="__main__")

    parser = argparse.ArgumentParser()
    with (
        mock.patch("argparse.ArgumentParser._parse_known_args", stop),
        mock.patch.multiple(os, execv=run_script, execve=run_script),
    ):
        try:
            main([*words, "--help"])
        except _Parsing as parsing:
            parser = parsing.args[0]
    return options(key, parser, own)


def commands(own: bool) -> Entries:
    """`./board`, `tinykraft` and `tinykraft-celery`."""
    from demo.__main__ import main as board  # the one name that every release has
    from tinykraft.cli.main import COMMANDS
    from tinykraft.cli.main import main as tinykraft
    from tinykraft_celery.command import main as celery

    yield from _options_of("command tinykraft-celery", celery, [], own)
    yield from _options_of("command board", board, [], own)
    for name in SCRIPTS:
        yield from _options_of(f"command board {name}", board, [name], own)
    for name in COMMANDS:
        yield from _options_of(f"command tinykraft {name}", tinykraft, [name], own)


def plugin(own: bool) -> Entries:
    """What pytest says of the plugin, which it loads by its entry point."""
    import pytest

    for option, pattern in (("--help", r"^  (--[\w-]+|\w+(?= \())"), ("--fixtures", r"^(\w+)(?: \[\w+ scope\])? -- ")):
        with contextlib.redirect_stdout(io.StringIO()) as output:
            pytest.main(["--disable-plugin-autoload", "-p", "tinykraft", "-p", "no:cacheprovider", option])
        for name in re.findall(pattern, output.getvalue(), re.MULTILINE):
            if "kafka" in name or "tinykraft" in name:
                yield f"pytest {'fixture' if option == '--fixtures' else 'setting'} {name}", {}


# Python.


def parameters(function: Any) -> dict[str, str]:
    """A signature without annotations; every default is `...`."""
    found = [
        one.replace(annotation=one.empty, default=one.empty if one.default is one.empty else ...)
        for one in inspect.signature(function).parameters.values()
    ]
    return {"parameters": str(inspect.Signature(found)).replace("=Ellipsis", "=...")}


def _members(key: str, kind: type) -> Entries:
    for base in reversed(kind.__mro__):
        if base.__module__.startswith(OURS):
            constructor = vars(base).get("__init__")
            steps = dis.get_instructions(constructor) if inspect.isfunction(constructor) else ()
            attributes = [step.argval for step in steps if step.opname == "STORE_ATTR"]
            for name in (*attributes, *inspect.get_annotations(base), *vars(base)):
                member = getattr(kind, name, None)
                is_method = inspect.isfunction(member) or inspect.ismethod(member)
                if not name.startswith("_") or name in ("__init__", "__enter__", "__call__"):
                    yield f"{key}.{name}", parameters(member) if is_method else {}


def _defined(module: Any) -> list[str]:
    """The names that the module itself defines."""
    names = []
    for node in ast.parse(inspect.getsource(module) if os.path.getsize(module.__file__) else "").body:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            names.append(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            names += [one.id for one in ast.walk(node) if isinstance(one, ast.Name) and isinstance(one.ctx, ast.Store)]
    return [name for name in names if name in vars(module) and name not in ("log", "T")]


def python(own: bool) -> Entries:
    """The public names of the documented modules."""
    import django
    from django.conf import settings

    # Of the checkout that is probed, which may be an earlier release.
    apps = [f"servicekit.{name}" for name in ("decisions", "ids", "inbox", "outbox", "posting")]
    settings.configure(INSTALLED_APPS=[app for app in apps if importlib.util.find_spec(app)], PROJECTION=None)
    django.setup()
    packages = (*PACKAGES, *filter(importlib.util.find_spec, LATER_PACKAGES))
    names = [*MODULES, *packages]
    if own:
        for package in packages:
            module = importlib.import_module(package)  # under its own name, if `package` is an alias
            names += [found.name for found in pkgutil.walk_packages(module.__path__, f"{module.__name__}.")]
    else:  # a module that has moved has no file to be found by
        for path in Path(__file__).with_name("testdata").glob("names-*.json"):
            names += [name for name in json.loads(path.read_text())["libraries"] if name.startswith(packages)]
    for module_name in dict.fromkeys(names):
        # The first needs a service, the second needs Windows, and the probe `service` has the commands.
        if not re.search(r"^servicekit\.urls$|\.command\.windows$|\.migrations|\.management|\.apps$|\._", module_name):
            module = importlib.import_module(module_name)
            for name in (*(_defined(module) if own else dir(module)), *getattr(module, "__all__", ())):
                if not name.startswith("_"):
                    key, found = f"python {module_name}.{name}", getattr(module, name)
                    yield key, parameters(found) if inspect.isfunction(inspect.unwrap(found)) else {}
                    if inspect.isclass(found):
                        yield from _members(key, found)


def report(names: list[str], own: bool) -> None:
    """Print the entries of these probes, and nothing else."""
    with contextlib.redirect_stdout(sys.stderr):
        found = {key: facts for name in names for key, facts in globals()[name](own)}
    print(json.dumps(found))
