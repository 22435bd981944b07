"""Tests of the OpenAPI document of web's REST API, and of the language of the API's errors."""

import sys
from pathlib import Path

import pytest
import yaml
from django.core.management import call_command
from drf_spectacular.drainage import get_override
from jsonschema import Draft202012Validator


def test_openapi_document_is_valid_and_lists_every_released_operation(tmp_path: Path) -> None:
    path = tmp_path / "schema.yaml"
    call_command("spectacular", "--validate", "--fail-on-warn", "--file", str(path))
    document = yaml.safe_load(path.read_text(encoding="utf-8"))
    served = {
        (path, method): set(operation["responses"])
        for path, operations in document["paths"].items()
        for method, operation in operations.items()
    }
    released = {
        ("/v1/home", "get"): {"200", "default"},
        ("/v1/articles/{article_id}/views", "get"): {"200", "default"},
        ("/v1/articles/{article_id}/views", "post"): {"202", "default"},
        ("/v1/accounts", "post"): {"201", "202", "default"},
        ("/v1/accounts/me/data", "get"): {"200", "default"},
        ("/v1/console/groups", "get"): {"200", "default"},
        ("/v1/tokens", "post"): {"201", "default"},
        ("/v1/site", "get"): {"200", "default"},
        ("/v1/files", "get"): {"200", "default"},
        ("/v1/files", "post"): {"201", "default"},
        ("/v1/files/{file_id}", "get"): {"200", "default"},
        ("/v1/files/{file_id}", "delete"): {"204", "default"},
        ("/v1/pictures", "get"): {"200", "default"},
        ("/v1/pictures", "post"): {"201", "default"},
        ("/v1/pictures/{picture_id}", "get"): {"200", "default"},
        ("/v1/pictures/{picture_id}", "delete"): {"204", "default"},
    }
    assert released.items() <= served.items()


def test_document_and_serializer_reject_the_same_blank_log_in_names() -> None:
    from board_web.accounts.api import LogInInput, NameOrEmailField

    documented = Draft202012Validator(get_override(NameOrEmailField, "field"))
    whitespace = [character for character in map(chr, range(sys.maxunicode + 1)) if character.isspace()]
    rejected = ["", *whitespace, "".join(whitespace), "김\x00"]
    accepted = ["sora", "김소라", "\u3000김소라\t", "Сора", "sora@example.org", "\ufeff"]
    for name in rejected + accepted:
        assert documented.is_valid(name) is (name in accepted), repr(name)
        assert LogInInput(data={"name": name, "password": "x"}).is_valid() is (name in accepted), repr(name)


@pytest.mark.usefixtures("database")
def test_errors_are_in_english() -> None:
    from django.test import Client

    answer = Client(headers={"Accept-Language": "ko"}).post("/v1/tokens", {}, content_type="application/json")
    assert answer.json()["errors"][0] == {"field": "name", "problem": "This field is required.", "code": "required"}
