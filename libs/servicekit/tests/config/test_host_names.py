"""Tests which Host headers a service accepts under Docker Compose."""

import pytest
from django.http.request import split_domain_port, validate_host
from servicekit.config import host_names


def accepts(host: str) -> bool:
    return validate_host(split_domain_port(host)[0], host_names.allowed())


@pytest.mark.parametrize(
    ("published", "accepted", "refused"),
    [
        ("127.0.0.1", "localhost:8000", "192.0.2.7:8000"),
        ("192.0.2.7", "192.0.2.7:8000", "192.0.2.8:8000"),
        ("[2001:db8::7]", "[2001:db8::7]:8000", "[2001:db8::8]:8000"),
        ("0.0.0.0", "192.0.2.7:8000", "192.0.2.7.other.example:8000"),
    ],
)
def test_the_published_address_decides(monkeypatch: pytest.MonkeyPatch, published: str, accepted: str, refused: str) -> None:
    monkeypatch.setenv("BOARD_COMPOSE_ADDRESS", published)
    monkeypatch.setenv("READ_VIEW_URL", "http://read-view:8000")
    monkeypatch.setenv("ALLOWED_HOSTS", "tunnel.example, nas.local")
    assert all(map(accepts, [accepted, "127.0.0.1:8000", "read-view:8000", "tunnel.example", "nas.local:8000"]))
    assert not any(map(accepts, [refused, "other.example", "localhost.other.example"]))
