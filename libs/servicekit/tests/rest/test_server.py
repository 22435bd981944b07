"""Tests that a service's HTTP server shuts down gracefully, and sheds load when requests wait too long in its queue.

`assert_drains` sends SIGTERM, and checks that the server still answers on a keep-alive connection, asks the client to close it,
and exits.
"""

from pathlib import Path

import pytest
import requests
from draining import assert_drains
from service_suite import ServiceProcess

pytestmark = pytest.mark.full
MANAGE = Path(__file__).parents[1] / "sample_service/manage.py"


def test_open_connections_are_served_after_sigterm(tmp_path: Path) -> None:
    with ServiceProcess(MANAGE, "web", tmp_path / "log", BOARD_DRAIN_SECONDS="300") as web:
        assert_drains(web)


def test_a_request_that_has_waited_too_long_gets_503(tmp_path: Path) -> None:
    # With a limit of -1 s in this manage.py, every request has waited too long.
    (manage := tmp_path / "manage.py").write_text(
        f"import sys\nsys.path.insert(0, {str(MANAGE.parents[1])!r})\n"
        "from servicekit.rest import server\nfrom servicekit.runtime.command_line import main\n"
        "server.QUEUE_SECONDS = -1\nmain('sample_service.settings')\n"
    )
    with ServiceProcess(manage, "web", tmp_path / "log") as web:
        answer = requests.post(f"{web.url}/v1/things", timeout=30)
    assert (answer.status_code, answer.headers["Retry-After"], answer.json()["code"]) == (503, "1", "unavailable")
