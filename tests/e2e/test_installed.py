"""Tests of the board without a checkout: its wheel is installed in an empty environment and run from another project's shell.

A "member" is one of the Python projects in this repository.
"""

import re
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest
import requests
from local_http import LocalHTTPServer
from photos import photo
from running_board import EmbeddedBoard
from tinykraft import __version__
from wheels import ROOT, TIMEOUT_S, build, copy_sources, install, must, pip, run

pytestmark = pytest.mark.timeout(3 * TIMEOUT_S)

MEMBERS = sorted(
    str(path.parent.relative_to(ROOT)) for place in ("*", "libs/*", "services/*") for path in ROOT.glob(f"{place}/pyproject.toml")
)
# Names that could shadow ours; importing one fails.
PACKAGES_OF_ANOTHER_PROJECT = ("article", "board_cli", "board_lessons", "demo", "events", "lessons", "tinykraft")


class InstalledBoard(EmbeddedBoard):
    """A board that is run by the given program, without --data, from the directory of another project."""

    def __init__(self, directory: Path, *program: str | Path) -> None:
        self._program, self._project = program, directory / "another project"
        for package in PACKAGES_OF_ANOTHER_PROJECT:
            (self._project / package).mkdir(parents=True)
            (self._project / package / "__init__.py").write_text(f"raise ImportError('{package} of another project')\n")
        share = directory / "내 자료"  # "My data"
        foreign = {"BOARD_DATA": "", "XDG_DATA_HOME": str(share), "DJANGO_SETTINGS_MODULE": "mysite.settings"}
        if len(program) == 1:  # only the `board` script can ignore these; `python -m` would obey them
            foreign |= {"PYTHONPATH": str(self._project), "PYTHONINSPECT": "1", "LC_ALL": "C"}
        super().__init__(share / "board", environment=foreign)

    def command(self, command: str, *arguments: str) -> list[str]:
        return ["sh", "-c", 'cd "$0" && exec "$@"', *map(str, (self._project, *self._program)), command, *arguments]


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The interpreter of an environment with the root's wheel, and pdm-backend to build members."""
    directory = tmp_path_factory.mktemp("installed")
    return install(directory, *build(directory, "."), "pdm-backend")


def use(board: InstalledBoard) -> None:
    """Start, use and stop the board, exercising the packaged templates, styles and translations."""
    assert board.run("status").stderr == f"board: no board is running on {board.layout.data}; start it with board up\n"
    try:
        board.up()
        assert "<code>board seed</code>" in board.page("/")
        board.must("seed", "--small")
        assert board.must("verify").endswith("no difference\n")
        assert board.must("status").endswith("healthy\n")
        assert {"popular", "read-view"} <= set(board.must("groups").split())
        assert "article-topic" in board.must("broker", "topics", "--bootstrap-server", board.bootstrap_servers, "--list")
        korean = requests.get(board.urls["web"], headers={"Accept-Language": "ko"}, timeout=TIMEOUT_S).text
        assert "로그인" in korean  # "Log in"
        assert "{" in board.page(re.findall(r'href="(/static/[^"]+\.css)"', korean)[0])  # The style sheet is served.
        token = {"Authorization": f"Bearer {board.person(1)[1]}"}
        assert requests.post(f"{board.urls['web']}/v1/pictures", photo(), headers=token, timeout=TIMEOUT_S).status_code == 201
        # Web forwards this only if it has found the installed manifests.
        assert board.ask("web", "GET", "boards").status_code == 200
    finally:
        board.down()
    assert (board.layout.data / "article/db.sqlite3").is_file()
    assert list(board.layout.data.glob("uploads/pictures/*/*.jpg"))


def test_root_wheel_runs_a_complete_board(python: Path, tmp_path: Path) -> None:
    use(InstalledBoard(tmp_path, python.with_name("board")))
    for program in ("board", "tinykraft", "tinykraft-celery", "tinykraft-monitor"):
        assert must(tmp_path, python.with_name(program), "--version") == f"{__version__}\n"
    assert "test needs a checkout" in run(tmp_path, python.with_name("board"), "test").stderr


def test_source_code_shown_by_lessons_is_found_in_the_installed_package(python: Path, tmp_path: Path) -> None:
    """The site's Kafka lessons display the source of each drill (failure experiment), so the wheel must make it findable."""
    program = "from board_lessons.source import DRILLS, function; print({bool(function(drill)) for drill in DRILLS.values()})"
    assert must(tmp_path, python, "-c", program) == "{True}\n"


@pytest.fixture
def index() -> Iterator[tuple[str, list[str]]]:
    """The address of a package index that has nothing, and the paths that it is asked for."""
    asked: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            asked.append(self.path)
            self.send_error(404)

    with LocalHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/", asked
        server.shutdown()


@pytest.mark.parametrize(
    "member", [pytest.param(member, marks=() if member == "broker" else pytest.mark.soak) for member in MEMBERS]
)
def test_pip_looks_up_none_of_our_package_names_in_an_index(
    python: Path, index: tuple[str, list[str]], member: str, tmp_path: Path
) -> None:
    """All third-party packages are installed and none of ours, so any request to the index would be for one of our names."""
    url, asked = index
    options = ("--isolated", "--disable-pip-version-check", "--dry-run", "--no-build-isolation", "--index-url", url)
    done = run(copy_sources(tmp_path), *pip(python), "install", *options, f"./{member}", no_proxy="127.0.0.1")
    assert (done.returncode, asked) == (0, []), done.stdout + done.stderr
    run(tmp_path, *pip(python), "install", *options, "tinykraft-wire", no_proxy="127.0.0.1")
    assert asked == ["/tinykraft-wire/"]  # shows that the test would notice a lookup


@pytest.mark.soak
def test_wheels_of_all_members_run_a_complete_board(tmp_path: Path) -> None:
    use(InstalledBoard(tmp_path, install(tmp_path, *build(tmp_path, *MEMBERS)), "-P", "-m", "board_cli"))


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> str:
    """A git URL of the files as they are, committed or not."""
    return f"git+{copy_sources(tmp_path_factory.mktemp('repository')).as_uri()}"


def test_installing_from_a_git_url_provides_the_board_command(url: str, tmp_path: Path) -> None:
    """Installs without dependencies, which `--help` does not need. The next test installs them too."""
    python = install(tmp_path, "--no-deps", url)
    assert "usage: board" in must(tmp_path, python.with_name("board"), "--help")


@pytest.mark.soak
@pytest.mark.parametrize(
    ("part", "module"),
    [
        ("", "board_cli.commands.up"),
        ("#subdirectory=broker", "tinykraft.cli.main"),
        ("#subdirectory=libs/servicekit", "servicekit"),
    ],
)
def test_pip_installs_from_a_git_url(url: str, part: str, module: str, tmp_path: Path) -> None:
    must(tmp_path, install(tmp_path, url + part), "-c", f"import {module}")


@pytest.mark.soak
def test_uvx_and_pipx_provide_the_board_command(url: str, tmp_path: Path) -> None:
    tools = install(tmp_path, "uv", "pipx==1.21.8").parent
    places = {name: str(tmp_path / name) for name in ("UV_CACHE_DIR", "UV_TOOL_DIR", "PIPX_HOME", "PIPX_BIN_DIR", "PIPX_MAN_DIR")}
    uvx = run(tmp_path, tools / "uvx", "--python", sys.executable, "--from", url, "board", "drill", **places)
    assert "leader-dies" in uvx.stdout, uvx.stderr  # `board drill` lists the drills.
    pipx = run(tmp_path, tools / "pipx", "install", url, **places)
    assert pipx.returncode == 0, pipx.stderr
    assert "leader-dies" in must(tmp_path, Path(places["PIPX_BIN_DIR"], "board"), "drill")
