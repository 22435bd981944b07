"""Fixtures and helpers for the tests of services/web, which simulate visitors with Django's test client."""

import re
from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices

PASSWORD = "outbox before broker"


class Page:
    """A response with its `status` and `html`, and helpers for reading that."""

    def __init__(self, response: Any) -> None:
        self.response = response
        self.status = response.status_code
        self.html = response.content.decode()

    @property
    def text(self) -> str:
        """The visible text, without markup."""
        return " ".join(re.sub(r"<[^>]+>", " ", self.html).split())

    @property
    def location(self) -> str:
        """The target of a redirect."""
        return str(self.response["Location"])


class Visitor:
    """A browser without JavaScript: it keeps cookies, and sends forms with the token that was in them.

    It wraps Django's test client. Pages are in Korean by default.
    """

    def __init__(self, language: str = "ko") -> None:
        from django.test import Client

        self.client = Client(enforce_csrf_checks=True, raise_request_exception=False, headers={"Accept-Language": language})
        self.id = ""

    def get(self, path: str) -> Page:
        """Request a page. `/a/<id>` is a post, `/c/<id>` a comment, `/b/<slug>` a board and `/u/<name>` a member."""
        return Page(self.client.get(path))

    def post(self, path: str, form_at: str | None = None, **fields: Any) -> Page:
        """Submit a form with the CSRF token of the page `form_at`, which is `path` by default."""
        form = self.get(form_at or path).html
        token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', form)
        return Page(self.client.post(path, {"csrfmiddlewaretoken": token[1] if token else "", **fields}))


@pytest.fixture
def guest(database: Any, services: BoardServices) -> Visitor:
    """A visitor who is not logged in."""
    return Visitor()


@pytest.fixture
def join(database: Any, services: BoardServices) -> Callable[..., Visitor]:
    """Return a factory that creates an account and returns a visitor who is logged in to it."""
    from board_web.accounts.services import account_create

    def join(name: str, *, is_staff: bool = False, language: str = "ko") -> Visitor:
        visitor = Visitor(language)
        visitor.id = str(account_create(name=name, password=PASSWORD, is_staff=is_staff).id)
        assert visitor.post("/login", name=name, password=PASSWORD).status == 303
        return visitor

    return join


@pytest.hookimpl(tryfirst=True)
def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """SQLite is enough for pages, which have no queries of their own; the tests of accounts see PostgreSQL as well."""
    if "database" in metafunc.fixturenames:
        metafunc.definition.add_marker(pytest.mark.parametrize("database", ["sqlite"], indirect=True))
