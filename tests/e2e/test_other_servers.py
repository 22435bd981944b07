"""Django's usual programs work on a service, and it is as safe under them as under `manage.py web`.

Each test runs one beside a board, through `./board run`.
"""

import re
import subprocess
from contextlib import ExitStack, contextmanager

import pytest
import requests
from board_cli.services import SERVICES
from repeats import soak_after
from running_board import ANSWER_TIMEOUT_SECONDS, embedded_board
from tinykraft.testing.ports import free_ports
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # The first test also starts the board.
POST = {"board_id": "1", "title": "Hello", "content": "A first post"}
# With --preload, the application is imported before the workers are forked.
GUNICORN = "gunicorn --preload --no-control-socket --bind {address}"
WITH_SETTINGS = "env DJANGO_SETTINGS_MODULE={package}.settings"
PLAIN_WSGI = f"{WITH_SETTINGS} {GUNICORN} django.core.wsgi:get_wsgi_application()"
RUNSERVER = "python manage.py runserver --noreload {address}"
UVICORN = "uvicorn board_web.asgi:application --port {port} --http h11 --no-proxy-headers"
SERVERS = {
    "plain WSGI": PLAIN_WSGI,
    "plain ASGI": f"{WITH_SETTINGS} uvicorn --port {{port}} --factory django.core.asgi:get_asgi_application",
    "runserver": RUNSERVER,
    "wsgi.py": f"{GUNICORN} {{package}}.wsgi",
}


@pytest.fixture(scope="module")
def board(tmp_path_factory):
    with embedded_board(tmp_path_factory.mktemp("board"), brokers=1) as started:
        yield started


@contextmanager
def serving(board, name, command):
    """Run a server in the service's directory, and yield its URL once it responds."""
    service, (port,) = SERVICES[name], free_ports(1)
    words = command.format(address=f"127.0.0.1:{port}", port=port, package=service.package).split()
    url = f"http://127.0.0.1:{port}"

    def responds():
        assert server.poll() is None
        try:
            return get(f"{url}/livez").ok
        except requests.ConnectionError:
            return False

    with subprocess.Popen(board.command("run", name, *words), env=board.environment) as server:
        try:
            wait_until(responds, command)
            yield url
        finally:
            server.terminate()
            try:
                server.wait(ANSWER_TIMEOUT_SECONDS)
            finally:
                server.kill()


def get(url, **options):
    return requests.get(url, timeout=ANSWER_TIMEOUT_SECONDS, allow_redirects=False, **options)


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def post_with(token, url):
    return requests.post(f"{url}/v1/articles", json=POST, headers=bearer(token), timeout=ANSWER_TIMEOUT_SECONDS)


def revoked_token(board, name):
    """Return a new member's token, once the board's own server refuses it."""
    token = board.must("token", name).strip()
    board.must("suspend", name, "--reason=spam")
    wait_until(lambda: post_with(token, board.urls["article"]).status_code == 401, "the revocation")
    return token


@pytest.mark.parametrize("server", soak_after(3, ["plain WSGI", "wsgi.py", "runserver", "plain ASGI"]))
def test_revoked_token_is_refused(board, server):
    number = list(SERVERS).index(server)
    revoked_before = revoked_token(board, f"before{number}")
    valid = board.must("token", f"after{number}").strip()
    with serving(board, "article", SERVERS[server]) as url:
        assert post_with(revoked_before, url).json()["code"] == "token_revoked"
        assert post_with(valid, url).status_code == 201
        board.must("suspend", f"after{number}", "--reason=spam")
        wait_until(lambda: post_with(valid, url).status_code == 401, "the later revocation")


def test_board_that_becomes_private_is_closed_to_guests_and_to_revoked_tokens(board):
    board_id, revoked = board.new_board(), revoked_token(board, "former")
    article_id = board.post(board_id=board_id)["id"]
    with serving(board, "read-view", PLAIN_WSGI) as url:
        address = f"{url}/v1/articles/{article_id}"
        assert get(address).status_code == 200
        board.ask(
            "article", "PATCH", f"boards/{board_id}", {"reading": "members"}, headers=bearer(board.staff_token())
        ).raise_for_status()
        wait_until(lambda: get(address).status_code in (401, 404), "the board to close")
        assert get(address, headers=bearer(revoked)).status_code == 401
        assert get(address, headers=bearer(board.person(1)[1])).status_code == 200


def test_web_knows_that_staff_have_chosen_a_club(board):
    """That choice is in the database, and a club's console is for staff only."""
    choose = "from board_web.base.site.current import current; current.change(mode='{}')"
    board.must("manage", "web", "shell", "--no-imports", "-c", choose.format("club"))
    try:
        with serving(board, "web", PLAIN_WSGI) as url:
            assert get(f"{url}/v1/site").json()["is_club"] is True
    finally:
        board.must("manage", "web", "shell", "--no-imports", "-c", choose.format("learner"))


@pytest.mark.parametrize("command", [UVICORN, RUNSERVER], ids=["asgi.py", "runserver"])
def test_web_has_its_pages_static_files_and_gateway(board, command):
    with serving(board, "web", command) as url:
        page = get(url)
        assert page.status_code == 200
        assert get(url + re.search(r'href="(/static/[^"]+\.css)"', page.text)[1]).status_code == 200
        assert post_with(board.staff_token(), url).status_code == 201


def test_asgi_py_trusts_the_boards_proxy_and_stops_while_a_stream_is_open(board):
    proxied = {"X-Forwarded-Proto": "https", "X-Forwarded-For": "192.0.2.1"}
    with ExitStack() as streams, serving(board, "web", f"env BOARD_PROXY=127.0.0.1 {UVICORN}") as url:
        assert get(f"{url}/login", headers=proxied).status_code == 200
        assert streams.enter_context(get(f"{url}/live", headers=proxied, stream=True)).status_code == 200


def test_celery_runs_a_services_task(board, tmp_path):
    board.must("stop", "popular-jobs")
    log = tmp_path / "celery.log"
    worker_command = board.command("run", "popular", "celery", "-A", "popular", "worker", "--loglevel", "info")
    with log.open("w") as output, subprocess.Popen(worker_command, env=board.environment, stdout=output, stderr=output) as worker:
        try:
            wait_until(lambda: " ready." in log.read_text(), "Celery's worker")
            task_id = board.must("run", "popular", "celery", "-A", "popular", "call", "popular.tasks.prune").strip()
            wait_until(lambda: f"popular.tasks.prune[{task_id}] succeeded" in log.read_text(), "the task")
        finally:
            worker.terminate()
    assert worker.returncode == 0, log.read_text()


def test_a_services_tests_leave_the_running_board_alone(board, tmp_path):
    (tmp_path / "test_environment.py").write_text(
        f"import os\n\ndef test_it():\n    assert not any({str(board.layout.data)!r} in value for value in os.environ.values())\n"
    )
    arguments = (
        "-q",
        "--rootdir=../..",
        "-c",
        "../../pyproject.toml",
        "tests/test_consumers.py",
        tmp_path / "test_environment.py",
    )
    printed = board.must("run", "popular", "pytest", *map(str, arguments))
    (passed,) = re.findall(r"(\d+) passed", printed)
    assert int(passed) > 1, "the service's own tests did not run"


def test_a_server_gets_its_own_variables_and_not_another_projects(board):
    variables = {"GUNICORN_CMD_ARGS": "--threads 7", "WEB_CONCURRENCY": "3", "DJANGO_SETTINGS_MODULE": "another.settings"}
    command = board.command("run", "article", "gunicorn", "--print-config", "article.wsgi")
    printed = subprocess.check_output(command, env=board.environment | variables, text=True)
    assert re.findall(r"^(threads|workers) += (\d+)", printed, re.MULTILINE) == [("threads", "7"), ("workers", "3")]


def test_a_missing_program_is_named(board):
    done = board.run("run", "article", "no-such-server")
    assert (done.returncode, "there is no program no-such-server" in done.stderr) == (1, True)
