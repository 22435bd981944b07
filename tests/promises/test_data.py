"""Stored data opens: today's code starts on what each format's release wrote (see `write_data`), and finds everything.

The fixtures do not age. Their token and session last a century, the event topics have no retention, popular lists are not
compared by date, and a broker first looks for expired offsets ten minutes after its start, when the test has ended.
"""

import json
import re
import subprocess
import sys
import tarfile
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import log_guard
import pyotp
import pytest
import requests
from board_cli.installation import tinykraft
from mail_server import MailServer
from peers.postgresql import PostgresMissing, binaries, postgresql
from peers.valkey import valkey as valkey_server
from promises import (
    app_user,
    club,
    corrected,
    dead_letter,
    emptied,
    handed_over,
    kept_records,
    learner,
    moved_in,
    outbox_rows,
    private_club,
    site_settings,
    stored,
)
from promises.stored import TESTDATA, Services
from redis import Redis
from repeats import soak_after
from running_board import EmbeddedBoard, RunningBoard, embedded_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = pytest.mark.full
ROOT = Path(__file__).resolve().parents[2]
# Format 1 passes through all migrations, format 7 has data in every service, and the last is the newest.
# The ci tier opens the newest as a data directory and format 7 on PostgreSQL. The full tier adds format 1, and the soak the rest.
NEWEST = max(int(path.stem.split("-")[1]) for path in TESTDATA.glob("format-*.json"))
FIRST = ("format-1", f"format-{NEWEST}", "format-7")
FORMATS = [*FIRST, *sorted({path.stem for path in TESTDATA.glob("format-*.json")} - set(FIRST))]
DATA_DIRECTORIES = ["format-1", pytest.param(f"format-{NEWEST}", marks=pytest.mark.ci), *soak_after(0, FORMATS[2:])]
Json = dict[str, Any]


def unpack(name: str, directory: Path) -> None:
    with tarfile.open(TESTDATA / f"{name}.tar.xz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # since Python 3.11.4
        archive.extractall(directory)
    # The brokers start on other ports than those in the stored metadata, so a slow one may be fenced before it registers.
    log_guard.expect("broker*", "may have moved as another broker has|is already registered; waiting for its session")


def story_of(name: str, place: str) -> Json:
    return dict(json.loads((TESTDATA / f"{name}.json").read_text(encoding="utf-8"))[place])


@pytest.mark.parametrize("name", DATA_DIRECTORIES)
def test_a_data_directory_opens(name: str, tmp_path: Path) -> None:
    """Three brokers, SQLite, Valkey and the keys."""
    unpack(name, tmp_path)
    story = story_of(name, "board")
    mail = MailServer()
    environment = mail.environment | {"BOARD_PURGE_SECONDS": "0", "BOARD_BACKUPS": str(tmp_path / "backups")}
    with mail.up(), embedded_board(tmp_path, environment=environment) as board:
        with stored.consumer_of_group(board.bootstrap_servers) as consumer:
            assert stored.committed(consumer) == story["committed"]
            assert stored.records(consumer).items() >= story["records"].items()
        with Redis("127.0.0.1", board.layout.port_numbers.valkey_port, socket_timeout=TIMEOUT_SECONDS) as valkey:
            assert valkey.get(stored.VALKEY_KEY) == story["post"].encode()
        levels = subprocess.check_output(
            [tinykraft(), "features", "--bootstrap-server", board.bootstrap_servers, "describe"], text=True
        )
        assert re.search(r"transaction\.version .* FinalizedVersionLevel: 2 ", levels), "the board raises it"
        check_the_board_shows(board, story)
        check_answers(board, story)
        if story["account"]:
            check_account(board, story)
        if "club" in story:
            check_club(board, story)
            check_mail(board, story, mail)
        services = Services.in_directory(ROOT, Path(sys.executable), tmp_path)
        if "site" in story:
            check_site(board, services, story["site"])
        if "kept" in story:
            kept_records.check(board, services, story["kept"])
        if "corrected" in story:
            corrected.check(board, story["corrected"])
        if "app_user" in story:
            app_user.check(board, services, story["app_user"])
        if "handed_over" in story:
            handed_over.check(board, services, story["handed_over"])
        if "emptied" in story:
            emptied.check(board, services, story["emptied"])
        if "learner" in story:
            learner.check(board, services, story["learner"])
        if "dead_letter" in story:
            assert dead_letter.observe(services) == story["dead_letter"]
        if "outbox_rows" in story:
            assert outbox_rows.observe(services) == story["outbox_rows"]
        if "moved_in" in story:
            check_moved_in(board, services, story["moved_in"], mail, tmp_path / "backups")
        if "club" in story:
            club.check_report_closes(board, story["club"])
        check_the_board_goes_on(board, story)


@pytest.mark.soak
def test_a_data_directory_of_one_broker_opens(tmp_path: Path) -> None:
    """The same story, written by `./board up --brokers 1` of commit 47413fc, which is between formats 1 and 2."""
    unpack("board-before-accounts", tmp_path)
    ids = {"post": "391944537888522240", "other": "391944540723871744", "deleted": "391944543483723776"}
    story = ids | {"other_board": "7", "writer_id": "7", "account": None}
    with embedded_board(tmp_path, brokers=1) as board:
        check_the_board_shows(board, story)
        check_the_board_goes_on(board, story)


@pytest.mark.ci
@pytest.mark.parametrize("name", soak_after(1, sorted(FORMATS, key=lambda name: name != "format-7")))
def test_databases_of_postgresql_open(name: str, tmp_path: Path) -> None:
    try:
        binaries()
    except PostgresMissing as missing:
        pytest.skip(str(missing))
    unpack(name, tmp_path)
    story = story_of(name, "postgresql")
    dumps = {path.stem: path for path in tmp_path.glob("*.sql")}
    # Notifications have titles only beside Valkey and their worker, and some fixtures were written without Valkey.
    had_valkey = "club" in story and story["club"]["observed"]["mutes"][0]["title"] is not None
    with postgresql("board") as url, valkey_server(tmp_path) as valkey:
        databases = stored.create_databases(url, sorted({"article", "comment", "web", *dumps}))
        environment = {"VALKEY_URL": valkey.url}
        mail, workers = MailServer(), ["web", "notification"] if had_valkey else ["web"]
        environment |= mail.environment | {"BOARD_BACKUPS": str(tmp_path / "backups")}
        services = Services(ROOT, Path(sys.executable), databases, tmp_path / "keys", environment)
        for service, dump in dumps.items():
            stored.postgresql_tool("psql", "--set=ON_ERROR_STOP=1", "--file", dump, services.databases[service])
        if not story["account"]:
            services.manage("web", "keys")
        with services.serving() as board, mail.up(), ExitStack() as stack:
            if "club" in story:
                stack.enter_context(services.working(board, workers, {}))
            check_answers(board, story)
            check_boards(board, story)
            # No broker has taken the story's events: all of them still wait to be sent.
            assert [board.made(service, "GET", "outbox")["unsent"] for service in ("article", "comment")] == [6, 4]
            if story["account"]:
                check_account(board, story)
            assert board.like(story["post"], 1)["like_count"] == 2
            assert board.comment(story["post"])["id"] not in json.dumps(story)
            if "club" in story:
                check_club(board, story)
                check_mail(board, story, mail)
            if "site" in story:
                check_site(board, services, story["site"])
            if "kept" in story:
                kept_records.check(board, services, story["kept"])
            if "corrected" in story:
                corrected.check(board, story["corrected"])
            if "app_user" in story:
                app_user.check(board, services, story["app_user"])
            if "handed_over" in story:
                handed_over.check(board, services, story["handed_over"])
            if "emptied" in story:
                emptied.check(board, services, story["emptied"])
            if "learner" in story:
                learner.check(board, services, story["learner"])
            if "dead_letter" in story:
                assert dead_letter.observe(services) == story["dead_letter"]
            if "outbox_rows" in story:
                assert outbox_rows.observe(services) == story["outbox_rows"]
            if "moved_in" in story:
                check_moved_in(board, services, story["moved_in"], mail, tmp_path / "backups")
            if "club" in story:
                club.check_report_closes(board, story["club"])


def as_before(today: Any, before: Any) -> Any:
    """Today's answer without the fields that were added since."""
    if isinstance(today, dict) and isinstance(before, dict):
        return {name: as_before(value, before[name]) for name, value in today.items() if name in before}
    if isinstance(today, list) and isinstance(before, list) and len(today) == len(before):
        return list(map(as_before, today, before))
    return today


def any_last_event(answer: Any) -> Any:
    """A projection that is rebuilt takes its topics in any order, so only whether an article has a last event is stored data."""
    if isinstance(answer, dict):
        return {name: value is not None if name == "event" else any_last_event(value) for name, value in answer.items()}
    return list(map(any_last_event, answer)) if isinstance(answer, list) else answer


def check_answers(board: RunningBoard, story: Json) -> None:
    for service, answers in story["answers"].items():
        for path, before in answers.items():
            today = as_before(board.made(service, "GET", path), before)
            assert any_last_event(today) == any_last_event(before), f"{service} {path}"


def check_club(board: RunningBoard, story: Json) -> None:
    """Search, notifications, a picture and a report; private boards, files and follows if the release had them."""

    def is_as_before(observe: Callable[[RunningBoard, Json], Json], part: Json) -> bool:
        return as_before(observe(board, part), part["observed"]) == part["observed"]

    wait_until(lambda: is_as_before(club.observe, story["club"]), "what the release showed")
    if "private" in story:
        wait_until(lambda: is_as_before(private_club.observe, story["private"]), "what the release showed to each reader")


def check_site(board: RunningBoard, services: Services, part: Json) -> None:
    assert as_before(site_settings.observe(board, services, part), part["observed"]) == part["observed"]


def check_moved_in(board: RunningBoard, services: Services, part: Json, server: MailServer, backups: Path) -> None:
    treasurer = moved_in.log_in_treasurer(board, pyotp.TOTP(part["key"]).now())
    assert as_before(moved_in.observe(board, part, treasurer), part["observed"]) == part["observed"]
    assert moved_in.mailed(services, "before", "today") == ["today"]
    moved_in.check_votes_can_change(board, part)
    moved_in.check_import_adds_only_what_is_new(board, services, part)
    moved_in.check_invited_author_gets_her_post(board, part, server)
    moved_in.check_download(board, part, treasurer, backups)


def check_mail(board: RunningBoard, story: Json, server: MailServer) -> None:
    if story["club"].get("has_mail", True):
        club.check_mail(board, server)
    if "private" in story:
        private_club.check_digest(server)


def check_boards(board: RunningBoard, story: Json) -> None:
    """Every board in use has a name, also one that nobody has created."""
    slugs = {one["id"]: one["slug"] for one in board.made("article", "GET", "boards")["items"]}
    assert (slugs["1"], slugs[story["other_board"]]) == ("free", "board-7")


def check_the_board_shows(board: EmbeddedBoard, story: Json) -> None:
    """A projection of an older shape is rebuilt from offset 0."""
    path = f"articles/{story['post']}"
    wait_until(lambda: board.call("read-view", "GET", path).headers.get("X-Source") == "projection", "the projection")
    found = board.made("read-view", "GET", path)
    assert (found["title"], found["content"]) == ("옛날 글", "첫 줄\n둘째 줄")
    assert (found["writer_id"], found["writer_name"]) == (story["writer_id"], story["account"] and story["account"]["name"])
    assert (found["like_count"], found["comment_count"]) == (1, 2)
    assert "no difference" in board.must("verify")
    assert board.call("read-view", "GET", f"articles/{story['deleted']}").status_code == 410
    check_boards(board, story)
    assert story["other"] in {
        item["id"] for item in board.made("read-view", "GET", "articles", board_id=story["other_board"])["items"]
    }
    page = board.page(f"/a/{story['post']}")
    assert "옛날 글" in page and "첫 댓글" in page


def check_account(board: RunningBoard, story: Json) -> None:
    """The token, the session and the password from before."""
    account = story["account"]
    path, headers = f"articles/{story['post']}/likes/me", {"Authorization": f"Bearer {account['token']}"}
    # A token is taken only once web has published the list of revoked ones.
    wait_until(lambda: board.ask("article", "GET", path, headers=headers).status_code != 503, "the list of revoked tokens")
    like = board.ask("article", "GET", path, headers=headers)
    assert (like.status_code, like.json().get("liked")) == (200, True)
    for cookies, status in ((account["cookies"], 200), ({}, 302)):
        page = requests.get(
            f"{board.urls['web']}/a/{story['post']}/edit", cookies=cookies, allow_redirects=False, timeout=TIMEOUT_SECONDS
        )
        assert page.status_code == status
    assert (
        board.ask("web", "POST", "tokens", {name: account[name] for name in ("name", "password")}).json()["id"] == account["id"]
    )


def check_the_board_goes_on(board: EmbeddedBoard, story: Json) -> None:
    path = f"articles/{story['other']}"
    before = board.made("read-view", "GET", path)["comment_count"]
    board.like(story["other"], 1)
    board.comment(story["other"])
    wait_until(lambda: board.made("read-view", "GET", path)["comment_count"] == before + 1, "a new comment")
    assert "no difference" in board.must("verify")
