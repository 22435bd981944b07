"""Tests that a worker declines the steps of a purge, so that a released command runs them as processes."""

import requests
from servicekit.runtime.health import HealthServer


def test_a_step_is_declined_even_with_the_token(tmp_path, monkeypatch) -> None:
    (tmp_path / "token").write_text("secret")
    monkeypatch.setenv("BOARD_COMMANDS_TOKEN_FILE", str(tmp_path / "token"))
    server = HealthServer("127.0.0.1", 0, dict)
    server.start()
    try:
        url = f"http://127.0.0.1:{server.port}/commands/purge"
        assert requests.post(url, headers={"Authorization": "Bearer secret"}, timeout=30).status_code == 404
    finally:
        server.stop()
