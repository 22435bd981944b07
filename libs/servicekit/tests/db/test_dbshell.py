"""Tests `manage.py dbshell` on a machine without the database's own client."""

import io

import pytest
from django.core.management import CommandError, call_command

pytestmark = pytest.mark.usefixtures("database")


def dbshell(monkeypatch: pytest.MonkeyPatch, script: str, *arguments: str) -> str:
    monkeypatch.setenv("PATH", "")
    monkeypatch.setattr("sys.stdin", io.StringIO(script))
    output = io.StringIO()
    call_command("dbshell", *arguments, stdout=output)
    return output.getvalue()


def test_statements_end_at_a_semicolon_outside_quotes(monkeypatch: pytest.MonkeyPatch) -> None:
    assert dbshell(monkeypatch, "SELECT 'a;%',\n NULL; SELECT 2;\n.quit\nSELECT 3;") == "a;%|\n2\n"


def test_arguments_are_run(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "django_migrations\n" in dbshell(monkeypatch, "", ".tables")


def test_an_error_ends_a_script(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(CommandError, match="nowhere"):
        dbshell(monkeypatch, "SELECT * FROM nowhere")
