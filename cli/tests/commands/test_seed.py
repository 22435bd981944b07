"""Tests of `board seed` against fake services: it imports the sample data, and returns only when the projections show it.

A projection is a read model built from Kafka events. The command waits for three things: the services' outboxes are empty, the
consumer groups have no lag, and the read-view service serves each article (post) from its projection instead of the "origin", the
article service.
"""

import argparse
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from board_cli.__main__ import build_parser, main
from board_cli.commands import seed
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import State
from board_cli.errors import CliError
from board_cli.running.clients.api import NoResponse, Refused
from board_cli.upkeep import bulk_seed

BOARDS = {slug: str(number) for number, slug in enumerate(("free", "questions", "kafka", "django", "show", "notice"), 1)}


class FakeServices:
    """Fake services whose projection shows an imported article from the second request for it on."""

    def __init__(self) -> None:
        self.imported: dict[str, list[dict[str, Any]]] = {}
        self.asked: dict[str, int] = {}
        self.silent = False
        self.unsent = 0

    def time_zone(self) -> ZoneInfo:
        return ZoneInfo("Asia/Seoul")

    def boards(self) -> dict[str, str]:
        if self.silent:
            raise NoResponse("GET: ReadTimeout")
        return BOARDS

    def call(self, service: str, method: str, path: str) -> Any:
        """Report an outbox that sends one event per call, and has one more that Kafka rejects."""
        self.unsent = max(0, self.unsent - 1)
        return argparse.Namespace(json=lambda: {"unsent": self.unsent + 1, "refused": [{"count": 1}]})

    def find(self, service: str, path: str) -> Any:
        article_id = path.split("/")[1]
        self.asked[article_id] = self.asked.get(article_id, 0) + 1
        (article,) = [record for record in self.imported["articles"] if record["id"] == article_id]
        comments = sum(comment["article_id"] == article_id for comment in self.imported["comments"])
        answer = argparse.Namespace(headers={"X-Source": "projection" if self.asked[article_id] > 1 else "origin"})
        answer.json = lambda: {"like_count": len(article["likes"]), "comment_count": comments}
        return answer

    def close(self) -> None:
        pass


@pytest.fixture
def run(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Callable[[FakeServices, list[str]], int]:
    """Return a function that runs the command against fake services. Its list has the messages about lagging consumer groups."""
    monkeypatch.setattr(seed, "require_running", lambda data: (Layout(data), State(1, 8000)))
    monkeypatch.setattr(
        seed, "log_in", lambda layout, *names, sample, staff=False: {str(number): "token" for number, _ in enumerate(names)}
    )
    monkeypatch.setattr(seed, "POLL_SECONDS", 0.0)

    def seeded(board: FakeServices, behind: list[str], size: str = "--small") -> int:
        monkeypatch.setattr(seed.Board, "of", lambda layout: board)
        monkeypatch.setattr(seed, "import_records", lambda layout, records: board.imported.update(records))
        monkeypatch.setattr(seed, "wait_for_groups", lambda servers, groups, seconds, show: behind)
        return seed.run(build_parser().parse_args(["seed", f"--data={tmp_path}", size]))

    return seeded


def test_seed_returns_when_the_projections_show_the_data(
    run: Callable[[FakeServices, list[str]], int], capsys: pytest.CaptureFixture[str]
) -> None:
    board = FakeServices()
    assert run(board, []) == 0
    assert len(board.imported["articles"]) == seed.SMALL_POSTS
    assert min(board.asked.values()) > 1
    assert "seeded 60 people, 30 posts, " in capsys.readouterr().out


@pytest.mark.parametrize("posts", [1, 401, 900])
def test_posts_option_adds_that_many_posts_before_their_comments(
    posts: int, run: Callable[..., int], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    copied: dict[str, int] = {}

    def follow(layout: Layout, service: Any, arguments: tuple[str, str], *_: object) -> dict[str, int]:
        assert service.name == "article" or "article" in copied
        lines = Path(arguments[1].removeprefix("--file=")).read_bytes().splitlines()
        copied[service.name] = len(lines)
        return {"count": len(lines)} if lines else {}

    monkeypatch.setattr(bulk_seed, "follow", follow)
    board = FakeServices()
    assert run(board, [], f"--posts={posts}") == 0
    assert len(board.imported["articles"]) + copied.get("article", 0) == posts
    comments = len(board.imported["comments"]) + copied.get("comment", 0)
    assert f"{posts} posts, {comments} comments" in capsys.readouterr().out


@pytest.mark.parametrize("text", ["0", "-5", "200001", "1.5", "10k", ""])
def test_posts_option_names_its_bounds(text: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["seed", f"--posts={text}"])
    assert "a whole number from 1 to 200000" in capsys.readouterr().err


def test_posts_that_could_fill_the_disk_are_refused(run: Callable[..., int], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bulk_seed.shutil, "disk_usage", lambda path: argparse.Namespace(free=50_000_000))
    with pytest.raises(CliError, match=r"10000 posts need about 200 MB, but .* has 50 MB free"):
        run(FakeServices(), [], "--posts=10000")


def test_seed_waits_until_the_outboxes_are_empty(run: Callable[[FakeServices, list[str]], int]) -> None:
    board = FakeServices()
    board.unsent = 20
    assert run(board, []) == 0
    assert board.unsent == 0


def test_seed_retries_when_read_view_responds_with_503(run: Callable[[FakeServices, list[str]], int]) -> None:
    class Busy(FakeServices):
        def find(self, service: str, path: str) -> Any:
            answer = super().find(service, path)
            if answer.headers["X-Source"] == "origin":
                raise Refused(503, path)
            return answer

    assert run(Busy(), []) == 0


def test_seed_fails_if_a_consumer_group_stays_behind(run: Callable[[FakeServices, list[str]], int]) -> None:
    with pytest.raises(CliError, match=r"30 posts, .* are written, but .* 120 s: group popular is behind. Do not seed again"):
        run(FakeServices(), ["group popular is behind"])


def test_seed_waits_for_a_slow_outbox_and_names_a_stuck_one(
    run: Callable[[FakeServices, list[str]], int], monkeypatch: pytest.MonkeyPatch, clock: list[float]
) -> None:
    monkeypatch.setattr(seed, "POLL_SECONDS", 60.0)
    board = FakeServices()
    board.unsent = 20
    assert run(board, []) == 0 and sum(clock) > seed.SHOWN_TIMEOUT_SECONDS
    monkeypatch.setattr(seed, "_unsent", lambda board: {"comment": 3})
    with pytest.raises(CliError, match=r"the outbox of comment has sent nothing for 120 s. Do not seed again"):
        run(FakeServices(), [])


def test_seed_reports_an_unreachable_service(run: Callable[[FakeServices, list[str]], int]) -> None:
    board = FakeServices()
    board.silent = True
    with pytest.raises(CliError, match="seeding stopped: GET: ReadTimeout"):
        run(board, [])


@pytest.mark.parametrize(
    ("low_memory", "expected"), [(False, ["start"] * 3 + ["end"] * 3), (True, ["start", "end"] * 3)], ids=["usual", "low memory"]
)
def test_imports_run_together_except_in_low_memory_mode(
    low_memory: bool, expected: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    steps: list[str] = []

    class FakeProcess(nullcontext[None]):
        returncode = 0

        def __init__(self, *arguments: Any, **options: Any) -> None:
            super().__init__()
            steps.append("start")

        def poll(self) -> int:
            steps.append("end")
            return 0

        def kill(self) -> None:
            pass

    monkeypatch.setattr(seed.subprocess, "Popen", FakeProcess)
    seed.import_records(Layout(tmp_path, low_memory=low_memory), {"articles": [], "comments": [], "views": []})
    assert steps == expected


@pytest.mark.full
def test_failed_import_is_reported_with_the_services_message(tmp_path: Path) -> None:
    """This runs the real import command against a database without tables."""
    with pytest.raises(CliError, match=r"articles: .*(no such table|unable to open)"):
        seed.import_records(
            Layout(tmp_path),
            {
                "articles": [
                    {
                        "id": "1",
                        "board_id": "1",
                        "title": "t",
                        "content": "",
                        "writer_id": "1",
                        "created_at": "2026-01-01T00:00:00Z",
                    }
                ]
            },
        )
