"""The OpenAPI document: valid, without warnings, and complete: every path and method that is served, as it is served."""

from pathlib import Path
from typing import Any

import pytest
import yaml
from article.urls import urlpatterns
from django.core.management import call_command
from django.test import Client
from rest_framework.views import APIView
from service_suite import client_of

PREFIX = "v1/"


@pytest.fixture(scope="module")
def document(tmp_path_factory: pytest.TempPathFactory) -> Any:
    path: Path = tmp_path_factory.mktemp("openapi") / "schema.yaml"
    call_command("spectacular", "--validate", "--fail-on-warn", "--file", str(path))
    return yaml.safe_load(path.read_text(encoding="utf-8"))


@pytest.mark.full
def test_it_has_every_path_and_method(document: Any) -> None:
    served = set()
    for pattern in urlpatterns:
        view = getattr(pattern.callback, "view_class", None)
        if view is not None and issubclass(view, APIView) and "openapi" not in str(pattern.pattern):
            path = "/" + str(pattern.pattern).replace("<id:", "{").replace(">", "}")
            served |= {(path, method) for method in ("get", "post", "put", "patch", "delete") if hasattr(view, method)}
    assert len(served) == 32
    assert {(path, method) for path, operations in document["paths"].items() for method in operations} == served


def test_it_says_how_each_answers(document: Any) -> None:
    found = {
        (path, method): sorted(status for status in operation["responses"] if status != "default")
        for path, operations in document["paths"].items()
        for method, operation in operations.items()
    }
    assert found == {
        ("/v1/boards", "get"): ["200"],
        ("/v1/boards", "post"): ["201"],
        ("/v1/boards/{board_id}", "patch"): ["200"],
        ("/v1/articles", "get"): ["200"],
        ("/v1/articles", "post"): ["201", "429"],
        ("/v1/articles/cursors", "get"): ["200"],
        ("/v1/articles/states", "get"): ["200"],
        ("/v1/articles/{article_id}", "get"): ["200"],
        ("/v1/articles/{article_id}", "patch"): ["200"],
        ("/v1/articles/{article_id}", "delete"): ["204"],
        ("/v1/articles/{article_id}/text", "delete"): ["204"],
        ("/v1/articles/{article_id}/hidden", "put"): ["200"],
        ("/v1/articles/{article_id}/hidden", "delete"): ["200"],
        ("/v1/articles/access", "get"): ["200"],
        ("/v1/articles/{article_id}/likes", "get"): ["200"],
        ("/v1/articles/{article_id}/likes/me", "get"): ["200"],
        ("/v1/articles/{article_id}/likes/me", "put"): ["200"],
        ("/v1/articles/{article_id}/likes/me", "delete"): ["200"],
        ("/v1/articles/{article_id}/likes/{user_id}", "get"): ["200"],
        ("/v1/articles/{article_id}/likes/{user_id}", "put"): ["200"],
        ("/v1/articles/{article_id}/likes/{user_id}", "delete"): ["200"],
        ("/v1/articles/{article_id}/locked", "put"): ["200"],
        ("/v1/articles/{article_id}/locked", "delete"): ["200"],
        ("/v1/articles/{article_id}/pinned", "put"): ["200"],
        ("/v1/articles/{article_id}/pinned", "delete"): ["200"],
        ("/v1/articles/{article_id}/board", "put"): ["200"],
        ("/v1/writers/{writer_id}/articles", "get"): ["200"],
        ("/v1/writers/{writer_id}/articles", "delete"): ["200"],
        ("/v1/writers/{writer_id}/likes", "get"): ["200"],
        ("/v1/writers/{writer_id}/likes", "delete"): ["200"],
        ("/v1/decisions", "get"): ["200"],
        ("/v1/outbox", "get"): ["200"],
    }


def test_every_operation_has_its_problem_and_a_name_of_its_own(document: Any) -> None:
    operations = [operation for operations in document["paths"].values() for operation in operations.values()]
    assert all("application/problem+json" in operation["responses"]["default"]["content"] for operation in operations)
    assert len({operation["operationId"] for operation in operations}) == len(operations)


def test_ids_are_texts_times_are_times_and_bounds_are_said(document: Any) -> None:
    schemas = document["components"]["schemas"]
    article = schemas["ArticleOutput"]["properties"]
    assert {article[name]["type"] for name in ("id", "board_id", "writer_id")} == {"string"}
    assert {article[name]["format"] for name in ("created_at", "modified_at")} == {"date-time"}
    assert schemas["ArticleCreateInput"]["properties"]["title"]["maxLength"] == 200
    assert schemas["ArticleCreateInput"]["properties"]["content"]["maxLength"] == 65_536


def test_it_says_what_needs_a_token(document: Any) -> None:
    (scheme,) = document["components"]["securitySchemes"]
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            open_to_all = method == "get" and "/likes/" not in path and "/writers/" not in path
            assert operation["security"] == ([{scheme: []}, {}] if open_to_all else [{scheme: []}])


def test_it_is_served(document: Any) -> None:
    answer = Client().get("/v1/openapi", headers={"Accept": "application/vnd.oai.openapi+json"})
    assert answer.status_code == 200
    assert answer.json()["paths"].keys() == document["paths"].keys()


@pytest.mark.parametrize(
    ("change", "is_right"),
    [
        ({"title": "t"}, True),
        ({"content": ""}, True),
        ({"content": "c", "version": 1}, True),
        ({"version": 1}, False),
        ({}, False),
        ({"title": ""}, False),
        ({"title": "\u3164"}, False),
        ({"title": 5}, False),
        ({"content": "a\x00"}, False),
    ],
)
def test_it_says_what_a_change_needs(document: Any, change: dict[str, Any], is_right: bool) -> None:
    assert document["paths"]["/v1/articles/{article_id}"]["patch"]["requestBody"]["required"] is True
    from article.api import ArticleUpdateInput
    from jsonschema import Draft202012Validator

    assert Draft202012Validator(document["components"]["schemas"]["ArticleUpdateInput"]).is_valid(change) is is_right
    assert ArticleUpdateInput(data=change).is_valid() is is_right


@pytest.mark.usefixtures("database")
def test_an_article_is_what_its_schema_says(document: Any) -> None:
    from jsonschema import Draft202012Validator

    body = {"board_id": "1", "title": "t", "content": ""}
    made = client_of(7).post("/v1/articles", body, content_type="application/json").json()
    Draft202012Validator(document["components"]["schemas"]["ArticleOutput"] | {"additionalProperties": False}).validate(made)
