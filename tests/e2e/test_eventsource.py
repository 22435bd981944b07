"""npm's `eventsource` follows `GET /v1/changes`. Like Safari, its version 4 keeps the id only of an event that has data."""

import json
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from npm_packages import NPM_INSTALL
from running_board import EmbeddedBoard, given_board
from waiting import wait_until

PACKAGE = "eventsource@4.1.1"
INSTALL_TIMEOUT_SECONDS = 300
pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(900),  # The first test also installs the package and starts the board.
]
# Prints each event as a line of JSON. The line "cut" on standard input takes the network away, and "mend" brings it back.
# The library reconnects by itself, and alone decides what it sends as Last-Event-ID.
FOLLOW = """
const { EventSource } = require("eventsource");
let network = Promise.resolve();
let mend, connection;

async function fetchOverTheNetwork(url, options) {
  await network;
  const response = await fetch(url, options);
  const wire = new TransformStream({ start: (controller) => (connection = controller) });
  return new Response(response.body.pipeThrough(wire), response);
}

const source = new EventSource(process.argv[1], { fetch: fetchOverTheNetwork });
for (const name of ["position", "change", "reload", "message", "error"]) {
  source.addEventListener(name, (event) => console.log(JSON.stringify({ name, id: event.lastEventId, data: event.data })));
}
require("readline").createInterface({ input: process.stdin }).on("line", (line) => {
  if (line === "mend") return mend();
  network = new Promise((resolve) => (mend = resolve));
  connection.terminate();
});
"""


@dataclass(frozen=True)
class Follower:
    """The Node.js process, and the file that it prints to."""

    process: "subprocess.Popen[bytes]"
    output: Path

    def tell(self, command: str) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(f"{command}\n".encode())
        self.process.stdin.flush()

    def events(self, name: str) -> list[dict[str, Any]]:
        whole_lines = self.output.read_text().split("\n")[:-1]
        return [event for event in map(json.loads, whole_lines) if event["name"] == name]


@pytest.fixture(scope="module")
def installation(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if shutil.which("npm") is None:
        pytest.skip("there is no Node.js; on Debian and Ubuntu: apt-get install nodejs npm")
    directory = tmp_path_factory.mktemp("eventsource")
    subprocess.run([*NPM_INSTALL, f"--prefix={directory}", PACKAGE], check=True, timeout=INSTALL_TIMEOUT_SECONDS)
    return directory


@pytest.fixture
def post_id(own_board: EmbeddedBoard) -> str:
    """Return a post whose creation web has seen, so that a stream about it begins before any change."""
    start = own_board.ask("web", "GET", "changes").json()["last_event_id"]
    created = str(own_board.post()["id"])
    wait_for_change(own_board, created, start)
    return created


@pytest.fixture
def follower(installation: Path, own_board: EmbeddedBoard, post_id: str, tmp_path: Path) -> Iterator[Follower]:
    command = ["node", "--eval", FOLLOW, f"{own_board.urls['web']}/v1/changes?article_id={post_id}"]
    output = tmp_path / "events"
    with output.open("wb") as file, subprocess.Popen(command, cwd=installation, stdin=subprocess.PIPE, stdout=file) as process:
        try:
            started = Follower(process, output)
            wait_until(lambda: started.events("position"), "the first event")
            yield started
        finally:
            process.kill()


def wait_for_change(board: EmbeddedBoard, post_id: str, last_event_id: str) -> None:
    def is_known() -> bool:
        changes = board.ask("web", "GET", "changes", headers={"Last-Event-ID": last_event_id}, article_id=post_id).json()
        return bool(changes.get("items"))

    wait_until(is_known, "web to know of the change")


def test_a_client_that_was_cut_off_before_any_change_gets_what_it_missed(
    own_board: EmbeddedBoard, post_id: str, follower: Follower
) -> None:
    follower.tell("cut")
    wait_until(lambda: follower.events("error"), "the client to notice")
    comment_id = own_board.comment(post_id)["id"]
    wait_for_change(own_board, post_id, follower.events("position")[0]["id"])
    assert follower.events("change") == []

    follower.tell("mend")
    wait_until(lambda: follower.events("change"), "the missed change")
    assert json.loads(follower.events("change")[0]["data"])["comment_id"] == comment_id
    assert follower.events("reload") == follower.events("message") == []


def test_a_rebuild_makes_an_open_stream_reload(own_board: EmbeddedBoard, post_id: str, follower: Follower) -> None:
    own_board.must("stop", "read-view-worker")
    try:
        own_board.comment(post_id)
        assert follower.events("reload") == []
        own_board.must("manage", "read-view", "rebuild")
    finally:
        own_board.must("restart", "read-view-worker")
    wait_until(lambda: follower.events("reload"), "the event reload")

    comment_id = own_board.comment(post_id)["id"]
    wait_until(lambda: any(comment_id in event["data"] for event in follower.events("change")), "a change after the rebuild")
    assert follower.events("error") == []
