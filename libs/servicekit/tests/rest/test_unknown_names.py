"""Tests that unknown parameters and fields are named in a header, and refused on request."""

from typing import Any

import pytest
from django.test import Client
from django.urls import path
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import generics, pagination, serializers
from rest_framework.decorators import api_view, permission_classes
from rest_framework.response import Response
from servicekit.rest.identity import NewTextInput
from servicekit.rest.pagination import PageQuery
from servicekit.rest.parsing import body_of
from servicekit.rest.unknown_names import HEADER, HEADER_LENGTH_MAX, NAMES_MAX, prefers_strict

JSON = "application/json"
STRICT = {"Prefer": "handling=strict"}
written: list[Any] = []


class Option(serializers.Serializer):
    label = serializers.CharField(required=False)


class Body(NewTextInput):
    parent_id = serializers.CharField(required=False)
    first = Option(required=False)
    options = Option(many=True, required=False, max_length=2)
    free = serializers.DictField(required=False)


@extend_schema(request=Body, parameters=[PageQuery, OpenApiParameter("date")])
@api_view(["POST"])
@permission_classes([])
def write(request: Any) -> Response:
    written.append(body_of(request, Body))
    return Response(status=201)


@api_view(["GET", "PUT", "DELETE"])
@permission_classes([])
def bare(request: Any) -> Response:
    return Response({})


class Options(generics.ListAPIView):
    queryset = ()
    serializer_class = Option
    pagination_class = pagination.LimitOffsetPagination


urlpatterns = [path("v1/write", write), path("v1/bare", bare), path("v1/options", Options.as_view())]


@pytest.fixture(autouse=True)
def _own_routes(settings: Any) -> None:
    settings.ROOT_URLCONF = type("Routes", (), {"urlpatterns": urlpatterns})
    written.clear()


def test_unknown_names_are_accepted_and_named() -> None:
    body = {"extra": 1, "first": {"lable": "a"}, "options": [{}, {"x": 1}], "free": {"any": {"name": 1}}}
    response = Client().post("/v1/write?size=3&date=1&size=4", body, JSON)
    assert response.status_code == 201
    assert response[HEADER] == "size, extra, first.lable, options.1.x"
    assert "Prefer" in response["Vary"]


def test_the_items_of_a_list_past_its_limit_are_not_examined() -> None:
    response = Client(headers=STRICT).post("/v1/write", {"options": [{"x": 1}] * 3}, JSON)
    assert [(error["field"], error["code"]) for error in response.json()["errors"]] == [("options", "max_length")]


def test_strict_handling_suggests_names_and_writes_nothing() -> None:
    body = {"parent_comment_id": "1", "first": {"lable": "a", "x": 1}}
    response = Client(headers=STRICT).post("/v1/write?pageSize=3", body, JSON)
    assert (response.status_code, response["Content-Type"], written) == (400, "application/problem+json", [])
    assert {error["field"]: error["problem"] for error in response.json()["errors"]} == {
        "pageSize": "unknown parameter; did you mean page_size?",
        "parent_comment_id": "unknown field; did you mean parent_id?",
        "first.lable": "unknown field; did you mean first.label?",
        "first.x": "unknown field; use one of label",
    }


@pytest.mark.parametrize("headers", [{}, STRICT])
def test_a_refused_field_gets_its_own_problem_however_many_unknown_names_come_first(headers: dict[str, str]) -> None:
    body = {f"extra{number}": 1 for number in range(NAMES_MAX + 1)} | {"writer_id": "7"}
    response = Client(headers=headers).post("/v1/write", body, JSON)
    assert (response.status_code, written) == (400, [])
    problem = "the token says who writes; leave this field out"
    assert response.json()["errors"] == [{"field": "writer_id", "problem": problem, "code": "unknown"}]


@pytest.mark.parametrize("content_type", ["Application/JSON; charset=utf-8", "application/*", "*/*"])
def test_a_refused_field_is_found_with_every_content_type_that_the_view_parses(content_type: str) -> None:
    assert Client().generic("POST", "/v1/write", "{}", content_type).status_code == 201
    assert Client().generic("POST", "/v1/write", '{"writer_id": "7"}', content_type).status_code == 400


def test_strict_handling_accepts_a_right_request() -> None:
    response = Client(headers=STRICT).post("/v1/write?page%5Fsize=3&", {"parent_id": "1"}, JSON)
    assert written == [{"parent_id": "1"}]
    assert response["Preference-Applied"] == "handling=strict"
    assert HEADER not in response


@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE"])
def test_a_route_that_declares_nothing_knows_no_name(method: str) -> None:
    response = Client(headers=STRICT).generic(method, "/v1/bare?page=2", '{"liked": false}', JSON)
    assert (response.status_code, response[HEADER]) == (400, "page, liked")


def test_a_generic_view_knows_the_parameters_of_its_paginator() -> None:
    assert Client().get("/v1/options?limit=2&page=2")[HEADER] == "page"


@pytest.mark.parametrize(
    ("body", "status"),
    [("{", 400), ("[1]", 400), ('{"first": [{"a": 1}]}', 400), ("[" * 200_000, 400), (" " * 2_000_000, 413)],
    ids=["broken", "list", "wrong type", "deep", "large"],
)
def test_a_bad_body_keeps_its_own_error(body: str, status: int) -> None:
    response = Client(headers=STRICT).post("/v1/write", body, JSON)
    assert response.status_code == status
    assert HEADER not in response


def test_names_are_encoded_and_bounded() -> None:
    client = Client(headers=STRICT)
    assert client.post("/v1/write", {"a,\r\n글": 1, "\ud800": 1}, JSON)[HEADER] == "a%2C%0D%0A%EA%B8%80, %3F"
    response = client.post("/v1/write", {f"{number}{'😀' * 100}": 1 for number in range(100)}, JSON)
    assert 0 < len(response[HEADER]) <= HEADER_LENGTH_MAX
    assert len(response.json()["errors"]) == NAMES_MAX


@pytest.mark.parametrize(
    ("header", "is_strict"),
    [
        ('wait=5, Handling = "strict"; why=tests', True),
        ("handling=strict,handling=lenient", True),
        ("handling=lenient, handling=strict", False),
        ('note="a\\", handling=strict, b"', False),
        ("wait=5; handling=strict", False),
        ("handling=strictly", False),
        ("", False),
    ],
)
def test_prefer_is_parsed_by_rfc_7240(header: str, is_strict: bool) -> None:
    assert prefers_strict(header) == is_strict
