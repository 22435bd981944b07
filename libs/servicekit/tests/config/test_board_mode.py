"""Tests how the environment variables decide whether a new message board starts in club mode or in learner mode.

Club mode serves a real community and hides Kafka; learner mode teaches Kafka. Without BOARD_MODE, a site with a public URL is a
club, unless BOARD_CONSOLE shows the Kafka console to everybody. An empty result means that the mode is not decided yet.
"""

import pytest
from servicekit.config import board_mode

URL = "https://board.example.org"


@pytest.mark.parametrize(
    ("url", "console", "mode", "expected"),
    [
        ("", "everybody", "", ""),
        (URL, "", "", "club"),
        (URL, "staff", "", "club"),
        (URL, "Everybody", "", ""),
        (URL, "", "learner", "learner"),
        ("", "everybody", "CLUB", "club"),
    ],
)
def test_initial_mode_follows_the_mode_public_url_and_console_variables(
    monkeypatch: pytest.MonkeyPatch, url: str, console: str, mode: str, expected: str
) -> None:
    for name, value in {"BOARD_PUBLIC_URL": url, "BOARD_CONSOLE": console, "BOARD_MODE": mode}.items():
        monkeypatch.setenv(name, value)
    assert board_mode.of_new_board() == expected


def test_a_bad_value_is_refused(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("BOARD_MODE", "hiking")
    with pytest.raises(SystemExit):
        board_mode.read()
    assert "BOARD_MODE='hiking' is not allowed: one of CLUB, LEARNER" in capsys.readouterr().err
