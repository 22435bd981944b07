"""Every list that a route takes has a limit, and the largest inputs get short responses from servers with little memory."""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
from board_cli.services import SERVICES
from board_routes import list_routes
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard, given_board

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(600),  # The first test also starts the board.
]
needs_proc = pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells a process's peak memory")
GROWTH_MB_MAX = 150  # How much a server may grow during all requests of a test.
PROBLEM_BYTES_MAX = 16_000
LARGE_VALUES = {"text": "x" * 1_000_000, "list": ["x"] * 200_000, "objects": [{}] * 250_000, "admitted list": [{}] * 15_000}
Operations = list[dict[str, Any]]


@pytest.fixture(scope="module")
def operations(own_board: EmbeddedBoard) -> Operations:
    found = []
    for name, service in SERVICES.items():
        script = Path(__file__).parents[1] / "support" / "route_inputs.py"
        command = own_board.layout.manage("shell", "--no-imports", "-c", f"import runpy; runpy.run_path({str(script)!r})")
        listed = subprocess.check_output(command, cwd=service.directory, env=own_board.layout.service_env(service))
        found += [operation | {"service": name} for operation in json.loads(listed)]
    return found


def megabytes(pid: int, field: str) -> int:
    return int(re.findall(rf"{field}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) >> 10


@pytest.fixture
def _capped_memory(own_board: EmbeddedBoard) -> Iterator[None]:
    """Fail if any server has grown by more than GROWTH_MB_MAX at any moment of the test."""
    servers = {pid: name for name in SERVICES for pid in with_children(own_board.pid(name))}
    for pid in servers:
        Path(f"/proc/{pid}/clear_refs").write_text("5")  # This resets the peak.
    before = {pid: megabytes(pid, "VmRSS") for pid in servers}
    yield
    growth = {(name, pid): megabytes(pid, "VmHWM") - before[pid] for pid, name in servers.items()}
    assert max(growth.values()) <= GROWTH_MB_MAX, growth


def with_children(pid: int) -> list[int]:
    return [pid, *map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())]


def nested(path: list[str | int], value: Any) -> Any:
    for step in reversed(path):
        value = [value] if step == 0 else {step: value}
    return value


def send(board: EmbeddedBoard, operation: dict[str, Any], **options: Any) -> requests.Response:
    """Send a request as staff. No object has the id in its path, so it changes nothing that other tests use."""
    url = board.urls[operation["service"]] + re.sub("<.*?>", "987654321", operation["route"])
    headers = {"Authorization": f"Bearer {board.staff_token()}"}
    return requests.request(operation["method"], url, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS, **options)


def test_every_list_has_a_limit(operations: Operations) -> None:
    lists = {
        (operation["service"], operation["route"], *field["path"]): field["max_length"]
        for operation in operations
        for field in operation["fields"]
        if field["is_collection"]
    }
    assert ("article", "/v1/articles", "poll", "options") in lists
    assert [name for name, limit in lists.items() if limit is None] == [], "use a ListField with a `max_length`"


def test_a_list_past_its_limit_gets_one_error(own_board: EmbeddedBoard) -> None:
    for count in (2000, 200_000):
        response = own_board.call("web", "PUT", "blocks", {"user_ids": ["x"] * count})
        assert [(error["field"], error["code"]) for error in response.json()["errors"]] == [("user_ids", "max_length")]


@needs_proc
@pytest.mark.usefixtures("_capped_memory")
def test_rest_routes_refuse_the_largest_inputs_briefly(own_board: EmbeddedBoard, operations: Operations) -> None:
    for operation in operations:
        inputs = {f"?{name}": {"params": {name: "1," * 14_000}} for name in operation["parameters"]}
        for field in operation["fields"]:
            shapes = LARGE_VALUES if field["is_collection"] else ("text",)
            inputs |= {f"{field['path']} {shape}": {"json": nested(field["path"], LARGE_VALUES[shape])} for shape in shapes}
        for name, options in inputs.items():
            response = send(own_board, operation, **options)
            where = operation["service"], operation["method"], operation["route"], name
            assert response.status_code < 500, where
            assert response.ok or len(response.content) <= PROBLEM_BYTES_MAX, where


@needs_proc
@pytest.mark.usefixtures("_capped_memory")
def test_pages_survive_the_largest_forms(own_board: EmbeddedBoard) -> None:
    url = own_board.urls["web"]
    cookies = requests.get(f"{url}/login", timeout=ANSWER_TIMEOUT_SECONDS).cookies
    token = next(cookie.value for cookie in cookies if "csrf" in cookie.name)
    form = {"csrfmiddlewaretoken": token} | dict.fromkeys(("name", "password", "title", "content", "next"), "x" * 200_000)
    for service, route in list_routes(own_board.layout):
        if service == "web" and not route.startswith("/v1/"):
            path = re.sub("<.*?>", "987654321", route)
            response = requests.post(url + path, form, cookies=cookies, allow_redirects=False, timeout=ANSWER_TIMEOUT_SECONDS)
            assert response.status_code < 500, route
