"""Programs keep working: today's code offers everything in the snapshots of earlier releases, `testdata/surface-*.json`.

When this fails, bring the name back as an alias. Do not edit a snapshot.
"""

import argparse
import sys
from pathlib import Path
from typing import Any

import pytest
from promises import probes
from promises.surface import RELEASES, Surface, breaks, promised, surface_of, variables

ROOT = Path(__file__).resolve().parents[2]
SNAPSHOTS = promised()


@pytest.fixture(scope="module")
def today() -> Surface:
    return surface_of(ROOT, sys.executable)


@pytest.mark.ci
@pytest.mark.parametrize("release", RELEASES)
def test_nothing_was_removed_or_narrowed(today: Surface, release: str) -> None:
    found = list(breaks(SNAPSHOTS[release], today))
    assert not found, "\n".join(found)


@pytest.mark.ci
@pytest.mark.parametrize(
    "key",
    [
        "http article > POST /v1/articles > body > title",
        "http read_view > GET /v1/articles > 200 > items > [] > excerpt",
        "route board_web > /a/<id>/edit",
        "command board up > --port-base",
        "command board simulate > --kind",
        "command tinykraft topics > --create",
        "command board_web manage.py tokens > --ids",
        "variable tinykraft > TINYKRAFT_LOG_LEVEL",
        "pytest fixture kafka_cluster",
        "pytest setting --tinykraft-setting",
        "pytest setting tinykraft_settings",
        "python tinykraft.testing.Cluster.leader_of",
        "python servicekit.outbox.publishing.publish",
        "command board move-uploads",
        "command board brokers add",
        "command tinykraft rebalance > --throttle",
        "command tinykraft decommission",
        "variable services > BOARD_READING",
        "http test-cluster > POST /topics > name",
        "chart > image > tag",
    ],
)
def test_a_removal_of_each_kind_is_found(today: Surface, key: str) -> None:
    assert f"{key}: removed" in breaks(SNAPSHOTS[RELEASES[-1]], {name: today[name] for name in today if name != key})


def test_every_snapshot_is_checked() -> None:
    files = Path(__file__).with_name("testdata").glob("surface-*.json")
    assert {path.stem.removeprefix("surface-") for path in files} == set(RELEASES)


def is_kept(before: Any, after: Any) -> bool:
    return not list(breaks(dict(before), dict(after)))


def api(body: dict[str, Any], answer: dict[str, Any], status: str = "200", **more: Any) -> probes.Entries:
    operation = {
        "requestBody": {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/Input"}}}},
        "responses": {status: {"content": {"application/json": {"schema": answer}}}},
    }
    return probes.openapi(
        "http", {"paths": {"/": {"post": operation | more}}, "components": {"schemas": {"Input": body, "Problem": {}}}}
    )


def fields(required: str = "", **properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": properties, "required": required.split()}


TEXT, NUMBER = {"type": "string"}, {"type": "integer"}


@pytest.mark.parametrize(
    ("narrow", "wide"),
    [
        (fields(a=TEXT), fields(a=TEXT, b=TEXT)),
        (fields(a=TEXT | {"pattern": "^x(a|b)$"}), fields(a=TEXT | {"pattern": "^x(a|b|c)$"})),
        (fields("a", a=TEXT), fields(a=TEXT)),
        (fields(a=TEXT | {"maxLength": 5}), fields(a=TEXT | {"maxLength": 6})),
        (fields(a=TEXT | {"pattern": "^a$"}), fields(a=TEXT)),
        (fields(a=TEXT | {"pattern": "^a$"}), fields(a=TEXT | {"pattern": "^a$|^b$"})),
        (fields(a=NUMBER | {"minimum": 1}), fields(a=NUMBER | {"minimum": 0})),
        (fields(a=NUMBER | {"maximum": 9}), fields(a=NUMBER)),
        (fields(a=TEXT | {"enum": ["x"]}), fields(a=TEXT | {"enum": ["x", "y"]})),
        (fields(a=TEXT), fields(a=TEXT | {"nullable": True})),
        (fields(a=TEXT), fields(a={"oneOf": [TEXT, NUMBER | {"maximum": 9}]})),
    ],
)
def test_a_request_may_only_become_wider(narrow: dict[str, Any], wide: dict[str, Any]) -> None:
    assert is_kept(api(narrow, TEXT), api(wide, TEXT))
    assert not is_kept(api(wide, TEXT), api(narrow, TEXT))


@pytest.mark.parametrize(
    ("less", "more"),
    [
        (fields("a", a=TEXT), fields("a b", a=TEXT, b=TEXT)),
        (fields(a=TEXT), fields("a", a=TEXT)),
        (fields(a=TEXT | {"nullable": True}), fields(a=TEXT)),
    ],
)
def test_a_response_may_only_promise_more(less: dict[str, Any], more: dict[str, Any]) -> None:
    assert is_kept(api(TEXT, less), api(TEXT, more))
    assert not is_kept(api(TEXT, more), api(TEXT, less))


def test_an_operation_keeps_its_status_and_needs_nothing_new() -> None:
    parameter = {"in": "query", "name": "b", "schema": TEXT}
    assert is_kept(api(fields(), TEXT), api(fields(), TEXT, parameters=[parameter]))
    for changed in (
        api(fields(), TEXT, parameters=[parameter | {"required": True}]),
        api(fields("b", b=TEXT), TEXT),
        api(fields(), TEXT, security=[{"token": []}]),
        api(fields(), TEXT, "201"),
    ):
        assert not is_kept(api(fields(), TEXT), changed)


def command(*names: str, **how: Any) -> probes.Entries:
    parser = argparse.ArgumentParser()
    parser.add_argument(*names, **how)
    return probes.options("command", parser, own=True)


def test_a_command_may_only_take_more() -> None:
    assert is_kept(command("--a", choices="xy"), command("--b", "--a", choices="xyz", nargs="+"))
    for changed in (
        command("--b", choices="xy"),
        command("--a", choices="x"),
        command("--a", choices="xy", required=True),
        command("--a", action="store_true"),
    ):
        assert not is_kept(command("--a", choices="xy"), changed)


@pytest.mark.parametrize(
    ("changed", "is_compatible"),
    [
        (lambda a, b=1, d=2, *, c=3, e=4: None, True),
        (lambda a=0, b=1, c=3: None, True),
        (lambda a, b=1: None, False),
        (lambda a, b, *, c=3: None, False),
        (lambda a, d=2, b=1, *, c=3: None, False),
        (lambda a, *, b=1, c=3: None, False),
        (lambda a, /, b=1, *, c=3: None, False),
        (lambda x, b=1, *, c=3: None, False),
        (lambda a, b=1, *, c=3, d: None, False),
    ],
)
def test_a_function_takes_every_call_that_it_took(changed: Any, is_compatible: bool) -> None:
    assert is_kept({"f": probes.parameters(lambda a, b=1, *, c=3: None)}, {"f": probes.parameters(changed)}) is is_compatible


def test_a_variable_in_a_comment_does_not_count(tmp_path: Path) -> None:
    (tmp_path / "broker/src").mkdir(parents=True)
    (tmp_path / "broker/src/start.py").write_text('# TINYKRAFT_OLD\nos.environ.get("TINYKRAFT_NEW")')
    assert variables(tmp_path) == {"variable tinykraft > TINYKRAFT_NEW": {}}
