"""Tests BOARD_REPLAYING, which tells the console where the dead letters of users' own services can be replayed."""

from typing import Any

import pytest
from board_web.base.deployment import replaying_urls
from board_web.kafka.console import dead_letters


def test_users_groups_join_the_built_in_ones(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    built_in = dead_letters.services()
    monkeypatch.setenv("BOARD_REPLAYING", "word-count=http://word-count:8000/, tags=http://127.0.0.1:8009")
    settings.USERS_REPLAYING = replaying_urls()
    assert dead_letters.services() == built_in | {"word-count": "http://word-count:8000", "tags": "http://127.0.0.1:8009"}


@pytest.mark.parametrize("value", ["word-count", "=http://word-count:8000", "word-count=8008"])
def test_invalid_pair_is_refused(value: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("BOARD_REPLAYING", value)
    with pytest.raises(SystemExit):
        replaying_urls()
    assert f"BOARD_REPLAYING={value!r} is not allowed: pairs such as" in capsys.readouterr().err
