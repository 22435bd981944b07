"""Shared tests of a service's OpenAPI document. Each service's test_openapi.py imports the fixture and the tests."""

import re
from collections.abc import Sequence
from typing import Any

import pytest
import yaml
from django.core.management import call_command
from django.test import Client
from rest_framework.views import APIView


@pytest.fixture(scope="module")
def document(tmp_path_factory: pytest.TempPathFactory) -> Any:
    """The document, which has to be valid and to be made without a warning."""
    path = tmp_path_factory.mktemp("openapi") / "schema.yaml"
    call_command("spectacular", "--validate", "--fail-on-warn", "--file", str(path))
    return yaml.safe_load(path.read_text(encoding="utf-8"))


def served(urlpatterns: Sequence[Any]) -> set[tuple[str, str]]:
    """The path and method of every operation that these URL patterns have."""
    found = set()
    for pattern in urlpatterns:
        view = getattr(pattern.callback, "view_class", None)
        if view is not None and issubclass(view, APIView) and "openapi" not in str(pattern.pattern):
            path = "/" + re.sub(r"<(?:\w+:)?(\w+)>", r"{\1}", str(pattern.pattern))
            found |= {(path, method) for method in ("get", "post", "put", "patch", "delete") if hasattr(view, method)}
    return found


def statuses(document: Any) -> dict[tuple[str, str], list[str]]:
    """The statuses that the document names for each path and method."""
    return {
        (path, method): sorted(status for status in operation["responses"] if status != "default")
        for path, operations in document["paths"].items()
        for method, operation in operations.items()
    }


def test_every_operation_has_an_error_response_and_a_unique_id(document: Any) -> None:
    operations = [operation for operations in document["paths"].values() for operation in operations.values()]
    assert all("application/problem+json" in operation["responses"]["default"]["content"] for operation in operations)
    assert len({operation["operationId"] for operation in operations}) == len(operations)


def test_openapi_document_is_served(document: Any) -> None:
    response = Client().get("/v1/openapi", headers={"Accept": "application/vnd.oai.openapi+json"})
    assert response.status_code == 200
    assert response.json()["paths"].keys() == document["paths"].keys()
