"""Part of `./board bench pages`: uses a new club's board under the memory limit of the smallest rented server.

The board and its commands (seed, backup, purge) run in one control group without swap. The members are threads of this process,
outside the group. They use the pages and forms as a browser without JavaScript does, and also keep a live stream open.
"""

import os
import random
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import requests
from board_cli.terminal import Terminal
from photos import encoded, exif
from PIL import Image
from running_board import EmbeddedBoard
from small_club import SmallClub

from bench.board.pages_post import TIMEOUT_SECONDS, member_session
from bench.harness.cgroup import MemoryGroup, memory_group
from bench.harness.usage import cpu_seconds, proportional_mb
from bench.report.table import Figures

TITLE = "A small server"
LIMIT_MB, MEMBERS = 512, 20
# A member's mean pause between two actions, and the length of the use before and after the commands.
PAUSE_SECONDS, USE_SECONDS = 2.0, 15
# The time until all processes are idle, and the length of the idle sample, which is a multiple of most polling intervals.
SETTLE_SECONDS, IDLE_SECONDS = 25, 24
PHOTO_PIXELS = (4000, 3000)
STEP_MB, STEPS_MAX = 64, 4
# When the web service is killed, hundreds of requests fail for the same reason.
FAILURES_SHOWN = 3
LIMIT = "smallest limit at which everything works, MB"
FAILED_REQUESTS, FAILED_COMMANDS = "failed requests", "failed commands"
MEMORY, IDLE = "memory afterwards, MB", "idle CPU afterwards, % of a core"
BOUNDS = {LIMIT: LIMIT_MB, FAILED_REQUESTS: 0, FAILED_COMMANDS: 0, MEMORY: 400, IDLE: 1.5}


class ConfinedBoard(SmallClub):
    """A club whose commands run in a control group. `up` chooses the mode and the number of brokers by the group's limit."""

    def __init__(self, data: Path, group: MemoryGroup) -> None:
        super().__init__(data)
        self._group = group

    def command(self, command: str, *arguments: str) -> list[str]:
        line = super().command(command, *arguments)
        return line if command == "down" else self._group.command(line)


class Member:
    """A signed-in member. `sent` counts the requests, and `failures` has the reason of each that failed."""

    def __init__(self, board: EmbeddedBoard, number: int) -> None:
        self._session, self._site, self._random = member_session(board), board.urls["web"], random.Random(number)
        self.sent = 0
        self.failures: list[str] = []
        self._posts = re.findall(r'href="(/a/\d+)"', self._request("GET", "/b/free").text)

    def act(self, done: threading.Event) -> None:
        """Read and write until `done` is set: three reads for two writes."""
        actions = (self._read,) * 4 + (self._browse, self._search, self._post, self._comment, self._like, self._like)
        while not done.wait(self._random.uniform(0, 2 * PAUSE_SECONDS)):
            self.attempt(self._random.choice(actions))

    def listen(self, done: threading.Event) -> None:
        """Keep a live stream open until `done` is set. Like a browser, open it again when the server ends it."""

        def read_stream() -> None:
            # The stream has a connection of its own. The session could reuse one that the server is closing as idle.
            self.sent += 1
            url, cookies = f"{self._site}/live?age=0", self._session.cookies
            with requests.get(url, cookies=cookies, stream=True, timeout=TIMEOUT_SECONDS) as stream:
                stream.raise_for_status()
                any(done.is_set() for _ in stream.iter_content(None))

        while not done.wait(PAUSE_SECONDS):
            self.attempt(read_stream)

    def attempt(self, action: Callable[[], object]) -> None:
        try:
            action()
        except (requests.RequestException, AssertionError) as error:
            self.failures.append(f"{action.__name__}: {error}")

    def upload(self) -> None:
        """Post a photograph, and load it as the post's page shows it."""
        page = self._post(files={"pictures": ("photo.jpg", photograph(), "image/jpeg")})
        pictures = re.findall(r'src="(/pictures/[^"]+)"', page.text)
        assert pictures, "the post has no picture"
        self._request("GET", pictures[0])

    def delete_post(self) -> None:
        """Write a post and delete it, so that a purge has something to erase."""
        path = self._post().url.removeprefix(self._site) + "/delete"
        self._submit(path, path, {})

    def _read(self) -> None:
        self._request("GET", self._random.choice(self._posts))

    def _browse(self) -> None:
        self._request("GET", self._random.choice(("/", "/b/free", "/popular", "/notifications")))

    def _search(self) -> None:
        self._request("GET", "/search?q=" + self._random.choice(("kafka", "오늘", "broker")))

    def _post(self, **options: object) -> requests.Response:
        return self._submit("/b/free/new", "/b/free/new", {"board": "free", "title": "모임", "content": self._text()}, **options)

    def _comment(self) -> None:
        post = self._random.choice(self._posts)
        self._submit(post, f"{post}/comments", {"content": self._text()})

    def _like(self) -> None:
        post = self._random.choice(self._posts)
        self._submit(post, f"{post}/like", {"liked": self._random.choice("110")})

    def _text(self) -> str:
        return f"**{self._random.random()}** https://example.org/\n\n```python\nprint('안녕')\n```\n"

    def _submit(self, form_path: str, path: str, fields: dict[str, str], **options: object) -> requests.Response:
        """Open the page with a form, and send the form. An accepted form is answered with a redirect."""
        hidden = dict(re.findall(r'name="(csrfmiddlewaretoken|key)" value="([^"]+)"', self._request("GET", form_path).text))
        page = self._request("POST", path, data=hidden | fields, **options)
        assert page.history, f"the form of {path} was refused"
        return page

    def _request(self, method: str, path: str, **options: object) -> requests.Response:
        self.sent += 1
        answer = self._session.request(method, self._site + path, timeout=TIMEOUT_SECONDS, **options)
        answer.raise_for_status()
        return answer


def photograph() -> bytes:
    """Return a JPEG of 12 megapixels from an upright phone. Its noise makes it as large as a real one."""
    coarse = (PHOTO_PIXELS[0] // 4, PHOTO_PIXELS[1] // 4)
    image = Image.merge("RGB", [Image.effect_noise(coarse, 40) for _ in "RGB"]).resize(PHOTO_PIXELS)
    return encoded(image, "JPEG", quality=90, exif=exif(6))


def uncache_libraries() -> None:
    """Drop the environment's shared libraries from the page cache, because a page counts for the group that first reads it."""
    for path in Path(sys.prefix).rglob("*.so*"):
        with suppress(OSError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def note(group: MemoryGroup, step: str) -> None:
    """Print the memory at the end of a step, so that a peak can be traced to its cause."""
    Terminal().say(f"{step}: peak {group.end_step():.0f} MB anonymous, then {group.anonymous_mb():.0f}; {group.kills()} killed")


def use(board: EmbeddedBoard, group: MemoryGroup) -> Figures:
    """Let the members use the board, while one uploads a photograph and then a backup and a purge run."""
    members, done, failures = [Member(board, number) for number in range(MEMBERS)], threading.Event(), []

    note(group, "the sign-ups")
    with ThreadPoolExecutor(2 * MEMBERS) as pool:
        jobs = [pool.submit(work, done) for member in members for work in (member.act, member.listen)]
        try:
            time.sleep(USE_SECONDS)
            members[0].attempt(members[0].upload)
            members[0].attempt(members[0].delete_post)
            note(group, "the upload")
            for command in (["backup", str(board.layout.data.with_name("backup"))], ["purge"]):
                ended = board.run(*command)
                failures += [f"{command[0]} ended with {ended.returncode}: {ended.stderr}"] if ended.returncode else []
                note(group, f"the {command[0]}")
            time.sleep(USE_SECONDS)
        finally:
            done.set()
        ended_at = time.monotonic()
    for job in jobs:
        job.result()
    failed_requests = [failure for member in members for failure in member.failures]
    for failure in [*failures, *failed_requests[:FAILURES_SHOWN]]:
        Terminal().say(failure)
    if len(failed_requests) > FAILURES_SHOWN:
        Terminal().say(f"{len(failed_requests)} requests failed in all")
    time.sleep(max(0.0, ended_at + SETTLE_SECONDS - time.monotonic()))
    sent = sum(member.sent for member in members)
    return {FAILED_REQUESTS: len(failed_requests), FAILED_COMMANDS: len(failures), "requests": sent}


def idle_percent(pids: list[int]) -> float:
    before = cpu_seconds(pids)
    time.sleep(IDLE_SECONDS)
    return (cpu_seconds(pids) - before) / IDLE_SECONDS * 100


def measure(limit_mb: int) -> Figures:
    """Raise the limit from `limit_mb` until the board fits, and return those figures. Raises NotRun without control groups."""
    *smaller_limits, largest_limit = (limit_mb + step * STEP_MB for step in range(STEPS_MAX))
    for limit in smaller_limits:
        try:
            return _measure_under(limit)
        except AssertionError as error:
            Terminal().say(f"{limit} MB is not enough: {str(error).splitlines()[0]}")
    return _measure_under(largest_limit)


def _measure_under(limit_mb: int) -> Figures:
    """Start, seed and use a board under the limit. Raises AssertionError if a step fails, or a process is killed for memory."""
    with memory_group(limit_mb) as group, tempfile.TemporaryDirectory(prefix="board-bench-") as directory:
        uncache_libraries()
        board = ConfinedBoard(Path(directory, "data"), group)
        try:
            board.up()
            note(group, "the start")
            board.must("seed")
            note(group, "the seed")
            figures = use(board, group)
            assert not group.kills(), "the run ended"
            # Just below the memory that the board needs, the kernel may kill no process, but leave so little page cache that
            # the processes keep reading their code from disk, and time out (thrashing).
            for failed in (FAILED_COMMANDS, FAILED_REQUESTS):
                assert not figures[failed], f"{failed}: {figures[failed]}"
            figures[MEMORY] = sum(map(proportional_mb, group.pids()))
            figures[IDLE] = idle_percent(group.pids())
            return {LIMIT: limit_mb} | figures | {"peak of anonymous memory, MB": max(group.peaks_mb)}
        except (AssertionError, requests.RequestException, subprocess.TimeoutExpired) as error:
            raise AssertionError(f"{group.kills()} processes were killed for memory, and then: {error}") from error
        finally:
            board.down()
            board.reserved_ports.close()
