"""The start-up hooks run once before a server's first request, and no request is served while one of them fails."""

import pytest
from django.core.handlers.wsgi import WSGIHandler
from django.test import Client, RequestFactory
from servicekit.serving import startup

calls = []


def first():
    calls.append("first")


def fails_once():
    calls.append("second")
    if calls.count("second") == 1:
        raise RuntimeError("on purpose")


@pytest.fixture(autouse=True)
def new_process(monkeypatch, settings):
    calls.clear()
    monkeypatch.setattr(startup, "_called", set())
    monkeypatch.setattr(startup, "_started_pid", None)
    monkeypatch.setattr("servicekit.rest.revocations.known.follow", lambda: calls.append("revocations"))
    monkeypatch.setattr(startup, "import_string", lambda path, load=startup.import_string: globals().get(path) or load(path))
    settings.SERVER_HOOKS = ["first"]


def serve():
    return WSGIHandler()(RequestFactory().get("/livez").environ, lambda *_: None).status_code


def test_request_fails_until_every_hook_has_returned(settings):
    settings.SERVER_HOOKS = ["first", "fails_once"]
    with pytest.raises(RuntimeError, match="on purpose"):
        serve()
    assert (serve(), serve()) == (200, 200)
    assert calls == ["revocations", "first", "second", "second"]


def test_forked_process_starts_again(monkeypatch):
    serve()
    monkeypatch.setattr(startup.os, "getpid", lambda: -1)
    serve()
    assert calls == ["revocations", "first"] * 2


def test_project_without_tokens_starts_nothing(monkeypatch, settings):
    monkeypatch.delenv("TOKEN_PUBLIC_KEY_FILE")
    del settings.SERVER_HOOKS
    assert (serve(), calls) == (200, [])


def test_test_client_starts_nothing():
    assert (Client().get("/livez").status_code, calls) == (200, [])
