"""Tests that every error of the sample service is a problem+json response (RFC 9457) with the right status, code and fields.

`GET /v1/things?fail=NAME` makes the view raise the exception that `sample_service/api.py` lists under that name.
"""

import logging
from typing import Any

import pytest
from django.db import OperationalError
from django.http import HttpResponse
from django.test import Client
from servicekit.rest.fields import IdField

GOOD = {"id": "7", "name": "lamp"}


@pytest.fixture
def client() -> Client:
    return Client(raise_request_exception=False)


def problem(answer: HttpResponse, status: int) -> dict[str, Any]:
    """Assert that the response is a well-formed problem document with this status, and return its body."""
    assert answer.status_code == status, answer.content
    assert answer["Content-Type"] == "application/problem+json"
    found: dict[str, Any] = answer.json()
    assert found["status"] == status
    assert found["type"] == "about:blank"
    assert found["title"]
    assert found["code"]
    return found


def post(client: Client, body: Any) -> HttpResponse:
    return client.post("/v1/things", body, content_type="application/json")


def test_valid_request_is_accepted(client: Client) -> None:
    answer = post(client, GOOD)
    assert answer.status_code == 201
    assert answer.json() == GOOD


@pytest.mark.parametrize(
    ("body", "fields"),
    [
        ({}, ["id", "name"]),
        ({"id": "7"}, ["name"]),
        (GOOD | {"id": "0"}, ["id"]),
        (GOOD | {"id": None}, ["id"]),
        (GOOD | {"id": True}, ["id"]),
        (GOOD | {"id": 1.5}, ["id"]),
        (GOOD | {"id": [1]}, ["id"]),
        (GOOD | {"id": 2**63}, ["id"]),
        (GOOD | {"id": "9" * 5000}, ["id"]),
        (GOOD | {"name": ""}, ["name"]),
        (GOOD | {"name": None}, ["name"]),
        (GOOD | {"name": {}}, ["name"]),
        (GOOD | {"name": "a" * 11}, ["name"]),
        (GOOD | {"name": "a\x00b"}, ["name"]),
        (GOOD | {"parts": 5}, ["parts"]),
        (GOOD | {"parts": [{"name": "leg"}, {}]}, ["parts.1.name"]),
        (GOOD | {"parts": [{"name": "too long"}]}, ["parts.0.name"]),
        ([], ["body"]),
        ([GOOD], ["body"]),
        ('"text"', ["body"]),
        ("null", ["body"]),
    ],
)
def test_bad_input_names_its_fields(client: Client, body: Any, fields: list[str]) -> None:
    found = problem(post(client, body), 400)
    assert [error["field"] for error in found["errors"]] == fields
    assert all(error["problem"] and error["code"] for error in found["errors"])


def test_a_response_lists_twenty_errors_at_most(client: Client) -> None:
    found = problem(post(client, GOOD | {"parts": [{}] * 500}), 400)
    assert [error["field"] for error in found["errors"]] == [f"parts.{number}.name" for number in range(20)]


@pytest.mark.parametrize("path", ["/livez", "/v1/things", "/v1/things?fail=defect", "/v1/no-such-route"])
def test_no_shared_cache_may_keep_a_response(client: Client, path: str) -> None:
    assert client.get(path)["Cache-Control"] == "private, no-cache"
    assert client.get(path, headers={"Host": "not.allowed.example"})["Cache-Control"] == "private, no-cache"


def test_each_invalid_field_has_an_error_code(client: Client) -> None:
    found = problem(post(client, {"id": "x", "name": "a" * 11, "parts": [{}, {"name": ""}]}), 400)
    assert {error["field"]: error["code"] for error in found["errors"]} == {
        "id": "invalid",
        "name": "max_length",
        "parts.0.name": "required",
        "parts.1.name": "blank",
    }


@pytest.mark.parametrize(
    ("body", "field"),
    [
        (b"{", "body"),
        (b"not json", "body"),
        (b"\xff\xfe", "body"),
        (b'{"id": NaN}', "body"),
        (b'{"id": ' + b"9" * 5000 + b"}", "body"),
        (b"[" * 200_000, "body"),
        (b'{"id": "7", "name": "a", "name": "b"}', "name"),
        (b'{"id": "7", "name": "\\ud800"}', "name"),
        # The duplicate name is a lone surrogate, which the response can show only as "?".
        (b'{"id": "7", "\\ud800": "a", "\\ud800": "b"}', "?"),
    ],
)
def test_malformed_json_gets_400(client: Client, body: bytes, field: str) -> None:
    found = problem(post(client, body), 400)
    assert [error["field"] for error in found["errors"]] == [field]


def test_an_empty_body_lacks_every_field(client: Client) -> None:
    found = problem(post(client, b""), 400)
    assert {error["field"] for error in found["errors"]} == {"id", "name"}


def test_oversized_body_gets_413(client: Client) -> None:
    assert "1048576 bytes" in problem(post(client, {"id": "7", "name": "a" * (1 << 20)}), 413)["title"]


def test_error_response_truncates_quoted_input(client: Client) -> None:
    name = "a" * 50_000
    answers = [post(client, f'{{"{name}": 1, "{name}": 2}}'), client.get(f"/{name}")]
    assert [(response.status_code, len(response.content) < 1000) for response in answers] == [(400, True), (404, True)]


def test_a_query_with_too_many_parameters_is_refused(client: Client) -> None:
    assert "1000 parameters" in problem(client.get(f"/v1/things?{'a&' * 2000}"), 400)["title"]


def test_unsupported_content_type_gets_415(client: Client) -> None:
    title = problem(client.post("/v1/things", "name=a", content_type="text/plain"), 415)["title"]
    assert "text/plain" in title and "application/json" in title
    problem(client.post("/v1/things", {"name": "a"}), 415)


def test_unsupported_method_gets_405(client: Client) -> None:
    answer = client.delete("/v1/things")
    problem(answer, 405)
    assert answer["Allow"] == "GET, POST, HEAD, OPTIONS"


def test_unacceptable_accept_header_gets_406(client: Client) -> None:
    problem(client.get("/v1/things", headers={"Accept": "image/png"}), 406)


@pytest.mark.parametrize("media_type", ["application/json", "application/problem+json", "Application/Problem+JSON"])
@pytest.mark.parametrize("parameters", ["", "; charset=utf-8", ";Charset=UTF-8;q=0.5", ";q=high"])
def test_case_and_parameters_of_an_accepted_type_do_not_matter(client: Client, media_type: str, parameters: str) -> None:
    assert client.get("/v1/things", headers={"Accept": f"image/png, {media_type}{parameters}"}).status_code == 200


@pytest.mark.parametrize(
    "path", ["/", "/v1/nothing", "/v1/things/", "/v1/things/0", "/v1/things/seven", f"/v1/things/{2**63}", "/%00"]
)
def test_unknown_path_gets_404(client: Client, path: str) -> None:
    problem(client.get(path), 404)


@pytest.mark.parametrize(
    ("path", "advice"),
    [
        ("/v1/notes/5/stars/7", "did you mean /v1/notes/{id}/stars/me?"),
        ("/v1/notes/five", "did you mean /v1/notes/{id}?"),
        ("/v1/notes/5/other", "the OpenAPI document lists the routes"),  # Two routes are equally near.
        ("/v1/notes/5/stars/me", "the OpenAPI document lists the routes"),  # It is a route of another service.
        ("/v1/other/5", "the OpenAPI document lists the routes"),
    ],
)
def test_unknown_path_gets_the_only_route_that_is_near_it(
    client: Client, monkeypatch: pytest.MonkeyPatch, path: str, advice: str
) -> None:
    routes = ["/v1/notes/{id}", "/v1/notes/{id}/text", "/v1/notes/{id}/stars", "/v1/notes/{id}/stars/me"]
    monkeypatch.setattr("servicekit.rest.public_routes._all_routes", lambda: routes)
    assert problem(client.get(path), 404)["title"] == f"there is no route {path}; {advice}"


def test_unknown_host_header_gets_400(client: Client) -> None:
    problem(client.get("/v1/things", headers={"Host": "evil.example"}), 400)


def test_not_found_exception_gets_404_with_its_message(client: Client) -> None:
    assert problem(client.get("/v1/things?fail=not-found"), 404)["title"] == "there is no thing 7"


def test_bad_input_exception_names_its_field(client: Client) -> None:
    found = problem(client.get("/v1/things?fail=bad-input"), 400)
    assert found["errors"] == [{"field": "colour", "problem": "blue is needed", "code": "not_blue"}]


@pytest.mark.parametrize(
    ("failure", "status", "code", "field_code"),
    [("taken", 409, "conflict", "taken"), ("forbidden", 403, "permission_denied", "reserved")],
)
def test_field_conflict_gets_409_and_forbidden_field_gets_403(
    client: Client, failure: str, status: int, code: str, field_code: str
) -> None:
    found = problem(client.get(f"/v1/things?fail={failure}"), status)
    assert (found["code"], [(error["field"], error["code"]) for error in found["errors"]]) == (code, [("colour", field_code)])


def test_permission_denied_gets_403(client: Client) -> None:
    found = problem(client.get("/v1/things?fail=denied"), 403)
    assert (found["title"], found["code"]) == ("only the owner may paint it", "permission_denied")


def test_conflict_response_includes_the_current_state(client: Client) -> None:
    found = problem(client.get("/v1/things?fail=conflict"), 409)
    assert (found["code"], found["current"]) == ("conflict", {"colour": "red"})


def test_throttled_request_gets_429_with_retry_after(client: Client) -> None:
    answer = client.get("/v1/things?fail=throttled")
    assert problem(answer, 429)["code"] == "throttled"
    assert answer["Retry-After"] == "3"


@pytest.mark.parametrize("failure", ["unavailable", "operational", "interface"])
def test_unavailable_dependency_gets_503_with_retry_after(client: Client, failure: str, caplog: pytest.LogCaptureFixture) -> None:
    answer = client.get(f"/v1/things?fail={failure}")
    assert "locked" not in str(problem(answer, 503))
    assert int(answer["Retry-After"]) >= 1
    assert any("answered 503" in record.getMessage() for record in caplog.records)


@pytest.mark.parametrize("key", [None, "k"])
def test_failed_post_is_invited_to_retry_only_with_an_idempotency_key(
    client: Client, key: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The connection may have broken during the commit, so a retry without the key could create a duplicate."""

    def fail(self: object, data: object) -> object:
        raise OperationalError("server closed the connection unexpectedly")

    monkeypatch.setattr(IdField, "to_internal_value", fail)
    headers = {"Idempotency-Key": key} if key else {}
    answer = client.post("/v1/things", GOOD, content_type="application/json", headers=headers)
    assert ("try again" in problem(answer, 503)["title"]) == ("Retry-After" in answer) == (key is not None)


def test_unexpected_exception_is_logged_and_not_shown(client: Client, caplog: pytest.LogCaptureFixture) -> None:
    found = problem(client.get("/v1/things?fail=defect"), 500)
    assert "secret" not in str(found)
    logged = [record for record in caplog.records if record.levelno >= logging.ERROR and record.exc_info]
    assert any("a secret of the code" in str(record.exc_info[1]) for record in logged if record.exc_info)
