"""The generated OpenAPI document is valid, has no warnings, and describes every route as it is served.

`openapi_suite` is shared by the services. It has the fixture `document`, and two tests that run here because they are imported.
`statuses` maps each (path, method) of the document to its statuses, and `served` lists those pairs for Django's URL patterns.
"""

from typing import Any

from comment.urls import urlpatterns
from openapi_suite import (
    document,
    served,
    statuses,
    test_every_operation_has_an_error_response_and_a_unique_id,
    test_openapi_document_is_served,
)

__all__ = ["document", "test_every_operation_has_an_error_response_and_a_unique_id", "test_openapi_document_is_served"]


def test_document_has_every_path_and_method(document: Any) -> None:
    assert statuses(document).keys() == served(urlpatterns)


def test_document_lists_the_statuses_of_each_released_operation(document: Any) -> None:
    released = {
        ("/v1/comments", "get"): ["200"],
        ("/v1/comments", "post"): ["201", "429"],
        ("/v1/comments/{comment_id}", "get"): ["200"],
        ("/v1/comments/{comment_id}", "patch"): ["200", "412"],
        ("/v1/comments/{comment_id}", "delete"): ["204", "412"],
        ("/v1/comments/{comment_id}/place", "get"): ["200"],
        ("/v1/writers/{writer_id}/comments", "get"): ["200"],
        ("/v1/articles/{article_id}/comment-count", "get"): ["200"],
        ("/v1/articles/{article_id}/first-comment", "get"): ["200"],
        ("/v1/articles/{article_id}/last-comment", "get"): ["200"],
        ("/v1/comment-counts", "get"): ["200"],
        ("/v1/comment-counts/new", "get"): ["200"],
        ("/v1/comments/states", "get"): ["200"],
        ("/v1/comments/{comment_id}/hidden", "put"): ["200", "412"],
        ("/v1/comments/{comment_id}/hidden", "delete"): ["200", "412"],
        ("/v1/writers/{writer_id}/comments", "delete"): ["200"],
        ("/v1/writers/{writer_id}/comments", "patch"): ["200"],
        ("/v1/decisions", "get"): ["200"],
        ("/v1/outbox", "get"): ["200"],
    }
    assert released.items() <= statuses(document).items()


def test_document_requires_content_in_an_edit(document: Any) -> None:
    assert document["components"]["schemas"]["CommentUpdateInput"]["required"] == ["content"]


def test_document_declares_string_ids_date_times_and_maximum_lengths(document: Any) -> None:
    schemas = document["components"]["schemas"]
    comment = schemas["CommentOutput"]["properties"]
    assert {comment[name]["type"] for name in ("id", "article_id", "parent_id", "writer_id")} == {"string"}
    assert comment["parent_id"]["nullable"] is True
    assert comment["created_at"]["format"] == "date-time"
    assert schemas["CommentCreateInput"]["properties"]["content"]["maxLength"] == 4096
    assert "parent_id" not in schemas["CommentCreateInput"]["required"]


def test_parameters_have_their_bounds_and_defaults(document: Any) -> None:
    parameters = {parameter["name"]: parameter for parameter in document["paths"]["/v1/comments"]["get"]["parameters"]}
    assert parameters.keys() >= {"article_id", "page_size", "cursor", "Prefer"}
    assert [name for name, parameter in parameters.items() if parameter.get("required")] == ["article_id"]
    assert parameters["page_size"]["schema"] == {"type": "integer", "minimum": 1, "maximum": 100, "default": 20}


def test_post_and_get_have_their_own_descriptions(document: Any) -> None:
    operations = document["paths"]["/v1/comments"]
    assert operations["post"]["description"].startswith("Write a comment")
    assert operations["get"]["description"].startswith("The comments of an article")
