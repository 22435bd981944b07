"""Does what docs/developing.md describes, on one board that runs a copy of the source with a generated service."""

import os
import pty
import select
import shutil
import signal
import subprocess
import termios
import time
import tty
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import log_guard
import pytest
import requests
from board_cli.services import ROOT
from expected_outages import expect_service_outage
from running_board import ANSWER_TIMEOUT_SECONDS
from source_copy import SourceCopy
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)
SERVICE = "word-count"
WORKER = "word-count worker"
SOURCE = "services/word-count/src/word_count"
PAGES = "services/web/src/board_web/forum/pages"
COUNTING = "    words = len("
BROWSER = {"Accept": "text/html,*/*;q=0.8"}


@pytest.fixture(scope="module")
def copy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SourceCopy]:
    board = SourceCopy(tmp_path_factory.mktemp("developing"))
    shutil.copytree(ROOT / "deploy", board.root / "deploy", dirs_exist_ok=True)
    for path in ROOT.glob("docker-compose*.yml"):
        shutil.copy(path, board.root)
    board.must("new-service", SERVICE)
    packages = next(board.root.glob(".venv/lib/*/site-packages"))
    (packages / "board-services.pth").write_text(str((board.root / SOURCE).parent))
    board.urls[SERVICE] = f"http://127.0.0.1:{board.layout.port_base + 8}"
    with board.reserved_ports, board.started("BOARD_ZONE=Europe/Oslo ./board up --reload"):
        yield board


def output(copy: SourceCopy) -> str:
    return copy.layout.paths.log_file("supervisor").read_text()


def save(copy: SourceCopy, path: Path, text: str) -> None:
    """Save by renaming, and keep the file's time, so that its bytecode looks current. Return once the reload has begun."""
    expect_service_outage()  # The reload stops services.
    reloads = output(copy).count("; reloading ")
    state_written = copy.layout.paths.state_file.stat().st_mtime_ns
    temporary = path.with_suffix(".tmp")
    temporary.write_text(text, "utf-8")
    shutil.copystat(path, temporary)
    temporary.replace(path)
    if path.suffix == ".py":
        wait_until(lambda: output(copy).count("; reloading ") > reloads, "the notice of the reload")
        wait_until(lambda: copy.layout.paths.state_file.stat().st_mtime_ns != state_written, "the reload")


@contextmanager
def edited(copy: SourceCopy, name: str, old: str, new: str) -> Iterator[None]:
    path = copy.root / name
    original = path.read_text("utf-8")
    assert old in original
    save(copy, path, original.replace(old, new, 1))
    try:
        yield
    finally:
        save(copy, path, original)
        copy.wait_ready()


def pids(copy: SourceCopy) -> dict[str, int]:
    copy.wait_ready()
    return {name: process["pid"] for name, process in copy.processes().items()}


def restarted_since(copy: SourceCopy, before: dict[str, int]) -> set[str]:
    return {name for name, pid in pids(copy).items() if pid != before[name]}


def is_counted(copy: SourceCopy, post_id: str) -> bool:
    return post_id in copy.ask(SERVICE, "GET", "articles").text


def test_a_saved_file_restarts_only_its_service(copy: SourceCopy) -> None:
    before = pids(copy)
    with edited(copy, "services/popular/src/popular/urls.py", '"v1/popular"', '"v1/ranking"'):
        assert restarted_since(copy, before) == {"popular", "popular worker", "popular jobs"}
        assert copy.ask("popular", "GET", "ranking").ok


def test_a_saved_route_is_published_and_a_wrong_one_is_reported(copy: SourceCopy) -> None:
    manifest = copy.root / "services" / SERVICE / "pyproject.toml"
    original = manifest.read_text("utf-8")
    save(copy, manifest, original.replace("routes = [", 'routes = ["/v1/<tag>", '))
    wait_until(lambda: "the route '/v1/<tag>' is not allowed" in output(copy), "the report of the mistake")
    assert "word-count worker" in copy.run("status").stdout

    path = f"/{SERVICE}/v1/tags/kafka"
    assert "routes in services/word-count/pyproject.toml" in requests.get(copy.urls["web"] + path, timeout=60).text
    before = pids(copy)
    save(copy, manifest, original.replace("routes = [", f'routes = ["/{SERVICE}/v1/tags/{{tag}}", '))
    wait_until(lambda: "web" in restarted_since(copy, before), "the reload of web")
    assert "no route /v1/tags/kafka" in requests.get(copy.urls["web"] + path, timeout=60).text  # The service has answered.


def test_a_preloaded_library_is_reloaded_in_every_service(copy: SourceCopy) -> None:
    before = pids(copy)
    path = copy.root / "libs/servicekit/src/servicekit/rest/problems.py"
    save(copy, path, path.read_text("utf-8").replace("there is no route", "THERE IS NO ROUTE"))
    assert restarted_since(copy, before) == before.keys() - {"broker", "valkey"}
    for service in ("web", SERVICE):
        assert copy.ask(service, "GET", "nowhere").json()["title"].startswith("THERE IS NO ROUTE /v1/nowhere")


def test_a_syntax_error_is_shown_and_the_next_save_loses_no_event(copy: SourceCopy) -> None:
    log_guard.expect("*", "SyntaxError", traceback=True)
    log_guard.expect("supervisor", "word-count worker does not start")
    with edited(copy, f"{SOURCE}/consumers.py", COUNTING, "    words = = len("):
        wait_until(lambda: f"{WORKER} does not start" in output(copy), "the failed start")
        assert "words = = len(" in output(copy)
        restart = copy.run("restart", "word-count-worker")
        assert restart.returncode == 1 and "SyntaxError" in restart.stderr
        post = copy.post()
    wait_until(lambda: is_counted(copy, post["id"]), "the event that waited")


def test_leaving_a_branch_with_a_higher_shape_shows_the_cause_and_the_cure(copy: SourceCopy) -> None:
    log_guard.expect("popular*", "built by a newer release")
    path = copy.root / "services/popular/src/popular/projection.py"
    original = path.read_text("utf-8")
    save(copy, path, original.replace("\nSHAPE = ", "\nSHAPE = 1 + "))
    copy.wait_ready()
    copy.must("manage", "popular", "rebuild")
    save(copy, path, original)

    cure = "\n    ./board manage popular rebuild\n    ./board restart popular-worker\n"
    wait_until(lambda: cure in output(copy), "the advice in the terminal")
    status = copy.run("status")
    assert status.returncode == 1 and "a higher SHAPE" in status.stdout and cure in status.stdout
    copy.shell(cure)
    assert copy.processes()["popular worker"]["status"] == "ready"


def test_a_new_migration_is_applied(copy: SourceCopy) -> None:
    models = copy.root / SOURCE / "models.py"
    save(copy, models, models.read_text() + "    letters = models.IntegerField(null=True)\n")
    assert f"makemigrations {SERVICE}" in output(copy)
    before = pids(copy)
    copy.must("makemigrations", SERVICE)
    wait_until(lambda: restarted_since(copy, before), "the reload")
    assert "[X] 0002" in copy.must("manage", SERVICE, "showmigrations", "word_count")


def test_templates_and_styles_show_at_once(copy: SourceCopy) -> None:
    copy.post("a row to render")
    wait_until(lambda: "a row to render" in copy.page("/"), "the post in the list")
    with edited(copy, f"{PAGES}/templates/pages/_row.html", "</a>", "edited-row</a>"):
        assert "edited-row" in copy.page("/")
    assert "edited-style" not in copy.page("/static/board.css")
    with edited(copy, f"{PAGES}/static/styles/base.css", "", ".edited-style {}"):
        assert "edited-style" in copy.page("/static/board.css")


def test_only_a_browser_on_this_machine_gets_debug_pages(copy: SourceCopy) -> None:
    log_guard.expect("word-count", "ZeroDivisionError|Internal Server Error: /v1/articles", traceback=True)
    log_guard.expect("web", "TemplateSyntaxError", traceback=True)
    log_guard.expect("*", "DisallowedHost|Invalid HTTP_HOST", traceback=True)
    with edited(copy, f"{SOURCE}/api.py", "    newest =", "    1 / 0\n    newest ="):
        copy.wait_ready()
        assert "ZeroDivisionError" in copy.ask(SERVICE, "GET", "articles", headers=BROWSER).text
        assert copy.ask(SERVICE, "GET", "articles").json()["code"] == "error"
        assert f"\n{SERVICE} | ZeroDivisionError: division by zero\n" in copy.must("logs", SERVICE)
    with edited(copy, f"{PAGES}/templates/pages/base.html", "</body>", "{% mistake %}</body>"):
        page = requests.get(copy.urls["web"], headers=BROWSER, timeout=ANSWER_TIMEOUT_SECONDS)
        assert "TemplateSyntaxError" in page.text and "Content-Security-Policy" not in page.headers
    for service in ("web", "article", SERVICE):  # Web forwards this path to article.
        foreign = copy.ask(service, "GET", "articles", headers=BROWSER | {"Host": "other.example"}, board_id=1)
        assert foreign.status_code == 400 and "INSTALLED_APPS" not in foreign.text
    for path in ("/", "/v1/articles"):
        proxied = requests.get(copy.urls["web"] + path, headers={"X-Forwarded-For": "192.0.2.1"}, timeout=ANSWER_TIMEOUT_SECONDS)
        assert proxied.status_code == 403 and "proxy or tunnel" in proxied.text


def test_manage_has_the_settings_of_the_running_board(copy: SourceCopy) -> None:
    code = "from django.conf import settings; print(settings.BOARD_ZONE)"
    assert "Europe/Oslo" in copy.must("manage", "web", "shell", "-c", code)


class DevTerminal:
    """`./board dev word-count worker` on a pseudo-terminal."""

    def __init__(self, copy: SourceCopy) -> None:
        self._keyboard, self.device = pty.openpty()
        command = copy.command("dev", SERVICE, "worker")
        self.process = subprocess.Popen(command, env=copy.environment, stdin=self.device, stdout=self.device, stderr=self.device)
        self._screen = b""

    def expect(self, text: str) -> None:
        def is_shown() -> bool:
            assert self.process.poll() is None, self._screen
            while select.select([self._keyboard], [], [], 0)[0]:
                self._screen += os.read(self._keyboard, 65536)
            return text.encode() in self._screen

        wait_until(is_shown, text)
        self._screen = self._screen.partition(text.encode())[2]

    def type(self, line: str) -> None:
        os.write(self._keyboard, f"{line}\n".encode())

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self._keyboard)
        os.close(self.device)


@contextmanager
def at_a_breakpoint(copy: SourceCopy) -> Iterator[tuple[DevTerminal, str]]:
    """Yield the terminal at pdb's prompt, and the id of the post whose event the handler has."""
    with edited(copy, f"{SOURCE}/consumers.py", COUNTING, f"    breakpoint()\n{COUNTING}"):
        copy.wait_ready()
        earlier = copy.post()
        wait_until(lambda: is_counted(copy, earlier["id"]), "the supervised worker, which ignores the breakpoint")
        terminal = DevTerminal(copy)
        try:
            terminal.expect("assigned ")
            post = copy.post()
            terminal.expect("(Pdb) ")
            yield terminal, post["id"]
        finally:
            terminal.close()


# Six minutes are more than Kafka's usual max.poll.interval.ms.
@pytest.mark.parametrize("pause_seconds", [0, pytest.param(360, marks=pytest.mark.soak)])
def test_a_handler_waits_at_a_breakpoint_and_the_supervised_worker_returns(copy: SourceCopy, pause_seconds: int) -> None:
    with at_a_breakpoint(copy) as (terminal, post_id):
        time.sleep(pause_seconds)
        terminal.type("p int(event.subject) + 1")
        terminal.expect(str(int(post_id) + 1))
        assert not is_counted(copy, post_id)
        assert "already runs in another terminal" in copy.run("dev", SERVICE, "worker").stderr
        terminal.type("continue")
        wait_until(lambda: is_counted(copy, post_id), "the rest of the handler")
        interrupted = copy.post()
        terminal.expect("(Pdb) ")
        terminal.process.kill()
        wait_until(lambda: is_counted(copy, interrupted["id"]), "the supervised worker")


@pytest.mark.soak
@pytest.mark.parametrize("ending", ["quit", "Ctrl-C"])
def test_leaving_the_debugger_keeps_the_event_and_restores_the_terminal(copy: SourceCopy, ending: str) -> None:
    with at_a_breakpoint(copy) as (terminal, post_id):
        if ending == "quit":
            terminal.type("quit")
        else:
            terminal.process.send_signal(signal.SIGINT)
        assert terminal.process.wait(ANSWER_TIMEOUT_SECONDS) == 0
        assert termios.tcgetattr(terminal.device)[tty.LFLAG] & termios.ECHO
        wait_until(lambda: is_counted(copy, post_id), "the supervised worker")


def test_reset_knows_all_that_a_board_stores(copy: SourceCopy, tmp_path: Path) -> None:
    """It resets a directory with the same entries, because the other tests still need the board."""
    assert "a board already runs" in copy.run("reset", "--yes").stderr
    data = tmp_path / "data"
    data.mkdir()
    for entry in copy.layout.data.iterdir():
        if entry.is_dir():
            (data / entry.name).mkdir()
        else:
            (data / entry.name).touch()
    copy.must("reset", "--yes", "--data", str(data))
    assert [path.name for path in data.iterdir()] == ["run"]
