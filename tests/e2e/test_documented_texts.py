"""No service's OpenAPI document allows a null character in a query or a body, because every text field of DRF rejects it.

Schemathesis (test_openapi.py) finds such a field only by chance. Paths and headers are left out, because no serializer
validates them.
"""

from collections.abc import Iterator
from typing import Any

import pytest
from board_cli.services import SERVICES
from jsonschema import Draft202012Validator
from running_board import EmbeddedBoard, given_board

pytestmark = [pytest.mark.ci, pytest.mark.skipif(given_board() is not None, reason="this test starts a board of its own")]
TEXTS_WITH_NULL = ("\x00", "a\x00", "\x00a", "a\x00.pdf", "a\x00@example.org", "long enough\x00for a password")


def text_schemas(schema: Any, components: Any, place: str) -> Iterator[tuple[str, Any]]:
    """Yield the place and the schema of each string in `schema`, except those with a format, such as times and files."""
    if "$ref" in schema:
        schema = components[schema["$ref"].rpartition("/")[2]]
    if schema.get("type") == "string" and "format" not in schema:
        yield place, schema
    for name, field in schema.get("properties", {}).items():
        yield from text_schemas(field, components, f"{place} > {name}")
    elements = [schema.get("items"), schema.get("additionalProperties")]
    for part in (*elements, *schema.get("oneOf", ()), *schema.get("anyOf", ()), *schema.get("allOf", ())):
        if isinstance(part, dict):
            yield from text_schemas(part, components, place)


def request_texts(document: Any) -> Iterator[tuple[str, Any]]:
    components = document["components"]["schemas"]
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            for parameter in operation.get("parameters", ()):
                if parameter["in"] == "query":
                    yield from text_schemas(parameter["schema"], components, f"{method} {path} > {parameter['name']}")
            for body in operation.get("requestBody", {}).get("content", {}).values():
                yield from text_schemas(body["schema"], components, f"{method} {path}")


@pytest.mark.parametrize("name", SERVICES)
def test_no_text_of_a_request_may_have_a_null_character(own_board: EmbeddedBoard, name: str) -> None:
    document = own_board.ask(name, "GET", "openapi", headers={"Accept": "application/vnd.oai.openapi+json"}).json()
    texts = list(request_texts(document))
    assert texts
    allowing = [place for place, schema in texts if any(map(Draft202012Validator(schema).is_valid, TEXTS_WITH_NULL))]
    assert allowing == []
