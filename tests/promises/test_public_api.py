"""A client of the last release's public OpenAPI document keeps working, unless the changelog names the break."""

from typing import Any

import pytest
from prerequisites import needs_clone
from promises.public_api import Json, public_document, require_compatible, unannounced

TEXT, NUMBER = {"type": "string"}, {"type": "integer"}
PARAMETER = {"in": "query", "name": "q", "schema": TEXT}


@needs_clone
@pytest.mark.ci
@pytest.mark.timeout(600)
def test_clients_of_the_last_release_keep_working() -> None:
    require_compatible(public_document())


def fields(required: str = "", **properties: Json) -> Json:
    return {"type": "object", "properties": properties, "required": required.split()}


def api(request: Json = TEXT, response: Json = TEXT, status: str = "200", path: str = "/posts", **more: Any) -> Json:
    operation = {
        "requestBody": {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/Input"}}}},
        "responses": {status: {"content": {"application/json": {"schema": response}}}},
    }
    return {"paths": {path: {"post": operation | more}}, "components": {"schemas": {"Input": request}}}


@pytest.mark.parametrize(
    ("narrow", "wide"),
    [
        (api(fields(a=TEXT)), api(fields(a=TEXT, b=TEXT))),
        (api(fields("a", a=TEXT)), api(fields(a=TEXT))),
        (api(TEXT | {"maxLength": 5}), api(TEXT | {"maxLength": 6})),
        (api(NUMBER | {"minimum": 1}), api(NUMBER | {"minimum": 0})),
        (api(NUMBER | {"maximum": 9}), api(NUMBER)),
        (api(TEXT | {"enum": ["x"]}), api(TEXT | {"enum": ["x", "y"]})),
        (api(TEXT), api(TEXT | {"default": "x"})),
        (api(TEXT), api(TEXT | {"nullable": True})),
        (api(TEXT), api({"oneOf": [TEXT, NUMBER | {"maximum": 9}]})),
        (api(), api(parameters=[PARAMETER])),
        (api(security=[{"token": []}]), api()),
        (api(response=fields("a", a=TEXT)), api(response=fields("a b", a=TEXT, b=TEXT))),
        (api(response=fields(a=TEXT)), api(response=fields("a", a=TEXT))),
        (api(response=TEXT | {"nullable": True}), api(response=TEXT)),
        (api(response={"items": fields()}), api(response={"items": fields(a=TEXT)})),
    ],
)
def test_an_api_may_only_accept_and_promise_more(narrow: Json, wide: Json) -> None:
    assert unannounced(narrow, wide, "") == []
    assert len(unannounced(wide, narrow, "")) == 1


@pytest.mark.parametrize(
    ("changed", "problem", "notes"),
    [
        (api(fields(), path="/texts"), "POST /posts is removed", "- `POST /posts` is gone."),
        (api(fields(), status="201"), "POST /posts > 200 is removed", "| `POST /posts` | no `200` |"),
        (api(fields("a", a=TEXT)), "POST /posts > body > a is new and required", "- `POST /posts`\n  needs `a`."),
        (
            api(fields(), parameters=[PARAMETER | {"required": True}]),
            "POST /posts > query > q is new and required",
            "- Send `q` to `POST /posts`.",
        ),
    ],
)
def test_a_break_passes_only_if_the_changelog_names_it(changed: Json, problem: str, notes: str) -> None:
    assert unannounced(api(fields()), changed, "- `POST /posts/1` has no `200`, `a` or `q`. POST /posts") == [problem]
    assert unannounced(api(fields()), changed, notes) == []


def test_a_field_and_its_operation_must_be_named_together() -> None:
    assert unannounced(api(fields(a=TEXT)), api(fields()), "- `POST /posts` is faster.\n- `a` is gone.")
