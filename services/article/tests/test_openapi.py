"""The generated OpenAPI document is valid, has no warnings, and describes every route as it is served.

`openapi_suite` has what all services share: the fixture `document`, and two tests, which `__all__` keeps imported so that pytest
runs them here. `served` returns the (path, method) pairs of the URL patterns, and `statuses` the documented statuses of each
pair.
"""

from typing import Any

import pytest
from article.urls import urlpatterns
from openapi_suite import (
    document,
    served,
    statuses,
    test_every_operation_has_an_error_response_and_a_unique_id,
    test_openapi_document_is_served,
)
from service_suite import client_of

__all__ = ["document", "test_every_operation_has_an_error_response_and_a_unique_id", "test_openapi_document_is_served"]
POLL = {"question": "q", "options": ["a", "b"], "names_shown": True, "closes_at": "2999-01-01T00:00:00Z"}


@pytest.mark.ci
def test_document_has_every_path_and_method(document: Any) -> None:
    assert statuses(document).keys() == served(urlpatterns)


def test_document_lists_the_statuses_of_each_released_operation(document: Any) -> None:
    released = {
        ("/v1/boards", "get"): ["200"],
        ("/v1/boards", "post"): ["201"],
        ("/v1/boards/{board_id}", "patch"): ["200"],
        ("/v1/articles", "get"): ["200"],
        ("/v1/articles", "post"): ["201", "429"],
        ("/v1/articles/cursors", "get"): ["200"],
        ("/v1/articles/slice", "get"): ["200"],
        ("/v1/articles/total", "get"): ["200"],
        ("/v1/articles/gone", "get"): ["200"],
        ("/v1/articles/states", "get"): ["200"],
        ("/v1/articles/{article_id}", "get"): ["200"],
        ("/v1/articles/{article_id}", "patch"): ["200", "412"],
        ("/v1/articles/{article_id}", "delete"): ["204", "412"],
        ("/v1/articles/{article_id}/text", "delete"): ["204", "412"],
        ("/v1/articles/{article_id}/hidden", "put"): ["200", "412"],
        ("/v1/articles/{article_id}/hidden", "delete"): ["200", "412"],
        ("/v1/articles/access", "get"): ["200"],
        ("/v1/articles/{article_id}/likes", "get"): ["200"],
        ("/v1/articles/{article_id}/likes/me", "get"): ["200"],
        ("/v1/articles/{article_id}/likes/me", "put"): ["200"],
        ("/v1/articles/{article_id}/likes/me", "delete"): ["200"],
        ("/v1/articles/{article_id}/locked", "put"): ["200", "412"],
        ("/v1/articles/{article_id}/locked", "delete"): ["200", "412"],
        ("/v1/articles/{article_id}/pinned", "put"): ["200", "412"],
        ("/v1/articles/{article_id}/pinned", "delete"): ["200", "412"],
        ("/v1/articles/{article_id}/board", "put"): ["200", "412"],
        ("/v1/writers/{writer_id}/articles", "get"): ["200"],
        ("/v1/writers/{writer_id}/articles", "delete"): ["200"],
        ("/v1/writers/{writer_id}/articles", "patch"): ["200"],
        ("/v1/writers/{writer_id}/likes", "get"): ["200"],
        ("/v1/writers/{writer_id}/likes", "delete"): ["200"],
        ("/v1/articles/{article_id}/poll", "get"): ["200"],
        ("/v1/articles/{article_id}/votes/me", "put"): ["200"],
        ("/v1/articles/{article_id}/votes/me", "delete"): ["200"],
        ("/v1/writers/{writer_id}/votes", "get"): ["200"],
        ("/v1/writers/{writer_id}/votes", "delete"): ["200"],
        ("/v1/reading", "get"): ["200"],
        ("/v1/reading", "put"): ["200"],
        ("/v1/reading/articles", "get"): ["200"],
        ("/v1/decisions", "get"): ["200"],
        ("/v1/outbox", "get"): ["200"],
    }
    assert released.items() <= statuses(document).items()


def test_document_declares_string_ids_date_times_and_maximum_lengths(document: Any) -> None:
    schemas = document["components"]["schemas"]
    article = schemas["ArticleOutput"]["properties"]
    assert {article[name]["type"] for name in ("id", "board_id", "writer_id")} == {"string"}
    assert {article[name]["format"] for name in ("created_at", "modified_at")} == {"date-time"}
    assert schemas["ArticleCreateInput"]["properties"]["title"]["maxLength"] == 200
    assert schemas["ArticleCreateInput"]["properties"]["content"]["maxLength"] == 65_536


def test_document_marks_the_operations_that_need_a_token(document: Any) -> None:
    (scheme,) = document["components"]["securitySchemes"]
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            open_to_all = method == "get" and "/likes/" not in path and "/writers/" not in path
            # In OpenAPI, `{}` makes the token optional.
            assert operation["security"] == ([{scheme: []}, {}] if open_to_all else [{scheme: []}])


@pytest.mark.parametrize(
    ("change", "is_right"),
    [
        ({"title": "t"}, True),
        ({"content": ""}, True),
        ({"poll": POLL}, True),
        ({"poll": POLL | {"options": ["a"]}}, False),
        ({"content": "c", "version": 1}, True),
        ({"version": 1}, False),
        ({}, False),
        ({"title": ""}, False),
        ({"title": "\u3164"}, False),
        ({"title": 5}, False),
        ({"content": "a\x00"}, False),
    ],
)
def test_document_and_serializer_accept_the_same_edits(document: Any, change: dict[str, Any], is_right: bool) -> None:
    assert document["paths"]["/v1/articles/{article_id}"]["patch"]["requestBody"]["required"] is True
    from article.api.serializers import ArticleUpdateInput
    from jsonschema import Draft202012Validator

    schema = document["components"]["schemas"]["ArticleUpdateInput"] | {"components": document["components"]}
    assert Draft202012Validator(schema).is_valid(change) is is_right
    assert ArticleUpdateInput(data=change).is_valid() is is_right


def allowing_null(schema: Any) -> Any:
    """Translate OpenAPI 3.0's `nullable`, which JSON Schema does not know."""
    if not isinstance(schema, dict):
        return schema
    translated = {keyword: allowing_null(value) for keyword, value in schema.items()}
    return {"anyOf": [translated, {"type": "null"}]} if schema.get("nullable") else translated


@pytest.mark.usefixtures("database")
def test_created_article_matches_the_documented_schema(document: Any) -> None:
    from jsonschema import Draft202012Validator

    body = {"board_id": "1", "title": "t", "content": "", "poll": POLL}
    made = client_of(7).post("/v1/articles", body, content_type="application/json").json()
    schema = document["components"]["schemas"]["ArticleOutput"] | {"components": document["components"]}
    Draft202012Validator(allowing_null(schema) | {"additionalProperties": False}).validate(made)
