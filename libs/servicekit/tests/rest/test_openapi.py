"""Tests that OpenAPI documents declare problem+json errors for every operation, and that real errors match that schema.

`add_problems` is a postprocessing hook of drf-spectacular, and ignores its arguments after the schema. The requests go to
`sample_service`, the minimal Django project on which servicekit is tested.
"""

from django.test import Client
from servicekit.rest.openapi import add_problems


def test_every_operation_gets_a_default_problem_response() -> None:
    schema = {
        "paths": {"/v1/a": {"get": {"responses": {"200": {}}}, "post": {"responses": {}}}, "/v1/b": {"put": {"responses": {}}}}
    }
    found = add_problems(schema, None, None, True)
    responses = [operation["responses"] for operations in found["paths"].values() for operation in operations.values()]
    assert len(responses) == 3
    assert all(
        response["default"]["content"] == {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        for response in responses
    )
    assert responses[0]["200"] == {}


def test_error_responses_match_the_problem_schema() -> None:
    from jsonschema import Draft202012Validator
    from servicekit.rest.openapi import PROBLEM

    check = Draft202012Validator(PROBLEM)
    for answer in (Client().get("/nowhere"), Client().post("/v1/things", "{", content_type="application/json")):
        check.validate(answer.json())
