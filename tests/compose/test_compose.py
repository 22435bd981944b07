"""Tests of the board after `docker compose up --build --wait`: commands, console, database roles, and broker outages.

`project` is a running Compose project: `run(...)` runs a Compose command (`attempt` also lets it fail), `board(...)` runs the
project's `board` command line tool, and `inside(container, ...)` runs a command in a container. The `board` fixture is a client
of the running site: `post()`, `comment()` and `like()` write through the REST API, `call(service, method, path)` sends any
request, and `made(...)` also asserts success and returns the JSON.

`board verify` compares read-view's projection with the services' databases. Korean titles are arbitrary test data.
"""

import json
import re
import shlex
import subprocess
import sys
import threading
import xml.etree.ElementTree as ElementTree
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import log_guard
import pytest
import requests
from board_cli.running.clients.groups import group_positions
from board_cli.services import GROUPS, SERVICES
from board_lessons import tools
from board_lessons.drills import DRILLS
from board_lessons.steps import LESSONS
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from expected_outages import expect_broker_outage, expect_drill, expect_repairs, expect_service_outage
from getting_started import CLONE, COMPOSE, Shell, commands, use_the_board
from running_board import RunningBoard
from tinykraft_cluster.values import Position, total_lag
from waiting import wait_until

from .conftest import BROKERS, METRICS_PORTS, ONCE, ROOT, RUNNING, Project
from .drilling import assert_as_claimed, latest_run, lessons_with_a_button, new_member

pytestmark = pytest.mark.timeout(1800)
E2E_TIMEOUT_SECONDS = 1200
ANSWER_TIMEOUT_SECONDS = 30
POSTS_EACH = 10
PAUSE_SECONDS = 0.1
SERVICES_WITH_DATABASE = [name for name, service in SERVICES.items() if service.database]
# Run in a service's container: tries each of its own secrets, and the superuser's old password, for every role and database.
TRY_ALL_LOGINS = """
import glob, sys, psycopg
passwords = [open(path).read().strip().split(":")[-1] for path in glob.glob("/passwords/*/pgpass")]
for user in ("board", *sys.argv[1:]):
    for database in ("postgres", "template1", *sys.argv[1:]):
        for password in (*passwords, "board"):
            try:
                connection = psycopg.connect(host="postgres", user=user, dbname=database, password=password)
            except psycopg.OperationalError:
                continue
            print(user, database, connection.info.parameter_status("is_superuser"))
"""


@pytest.fixture
def board(project: Project) -> RunningBoard:
    return project.addresses()


def is_projected(board: RunningBoard, article_id: str) -> bool:
    """Whether read-view serves the post from its projection, which shows that the post's event has passed through Kafka."""
    answer = board.call("read-view", "GET", f"articles/{article_id}")
    return answer.ok and answer.headers["X-Source"] == "projection"


def in_sync_everywhere(board: RunningBoard, broker_ids: list[int]) -> bool:
    """Whether every partition, internal ones included, has exactly these brokers in its ISR and one of them as leader."""
    admin = AdminClient({"bootstrap.servers": board.bootstrap_servers, "log_level": 0})
    try:
        topics = admin.list_topics(timeout=ANSWER_TIMEOUT_SECONDS).topics
    except KafkaException:
        return False  # The broker was shutting down.
    partitions = [partition for topic in topics.values() for partition in topic.partitions.values()]
    known = {"article-topic", "comment-topic", "__consumer_offsets"} <= set(topics)
    return known and all(sorted(partition.isrs) == broker_ids and partition.leader in broker_ids for partition in partitions)


@contextmanager
def posts_written(board: RunningBoard) -> Iterator[list[str]]:
    """Write posts in a background thread and yield the list of accepted ids. The first failure is raised on exit."""
    ids, stop, failures = list[str](), threading.Event(), list[Exception]()

    def write() -> None:
        try:
            while not stop.wait(PAUSE_SECONDS):
                ids.append(board.post("셋 중 하나 없이")["id"])
        except Exception as error:  # noqa: BLE001 - raised below
            failures.append(error)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield ids
    finally:
        stop.set()
        writer.join()
    if failures:
        raise failures[0]


@pytest.mark.ci
def test_services_are_healthy_and_one_off_containers_exited_with_0(project: Project) -> None:
    assert project.states() == dict.fromkeys(RUNNING, "running healthy") | dict.fromkeys(ONCE, "exited 0")


@pytest.mark.ci
def test_seed_groups_and_verify_commands_work(project: Project) -> None:
    assert "30 posts" in project.board("seed", "--small")
    header, *rows = (line.split() for line in project.board("groups").splitlines())
    positions = [dict(zip(header, row, strict=True)) for row in rows]
    for group in GROUPS:
        own = [row for row in positions if (row["GROUP"], row["TOPIC"]) == (group, "article-topic")]
        assert sum(int(row["LOG-END-OFFSET"]) for row in own) >= sum(int(row["COMMITTED-OFFSET"]) for row in own) >= 30
    output = project.board("verify")
    # Other tests may have written before.
    assert int(re.findall(r"compared (\d+) articles", output)[0]) >= 30 and "no difference" in output


@pytest.mark.ci
def test_a_poll_can_have_any_text(board: RunningBoard) -> None:
    poll = {"question": "오시나요?", "options": ["아마도", "Peut-être"], "names_shown": True}
    post = board.made("article", "POST", "articles", {"board_id": "1", "title": "t", "content": "", "poll": poll})
    assert poll.items() <= board.made("article", "GET", f"articles/{post['id']}/poll").items()


@pytest.mark.ci
def test_the_limit_of_a_comment_counts_characters_and_not_bytes(board: RunningBoard) -> None:
    longest = "가" * 4096
    assert board.made("comment", "POST", "comments", {"article_id": board.post()["id"], "content": longest})["content"] == longest


def test_an_example_reaches_the_brokers(project: Project) -> None:
    assert project.run("run", "--rm", "--no-TTY", "example", "write_greetings.py").count(" offset ") == 6


def test_verify_finds_the_ledger_of_an_earlier_load(project: Project) -> None:
    """The ledger is the load generator's file of acknowledged writes ("promises"). It must outlive the command's container."""
    project.board("load", "--seconds", "3", "--rate", "20")
    assert re.search(r" [1-9]\d* promises of the ledger", project.board("verify"))


@pytest.mark.soak  # The full tier runs the page's other column, in tests/e2e.
def test_getting_started_works_with_compose(project: Project, board: RunningBoard) -> None:
    """The column "Docker Compose" of docs/getting-started.md, run as printed. It stops the project, so it runs last."""
    expect_drill()
    clone, up, *steps, down = commands(COMPOSE)
    assert clone == CLONE
    shell = Shell({**project.environment, "COMPOSE_PROJECT_NAME": project.name}, board.urls)
    shell.run(up)
    use_the_board(shell, steps)
    shell.run(down)
    assert project.states() == {}
    assert project.kept() != []  # The volumes.


@pytest.mark.ci
def test_every_published_port_refuses_the_name_of_another_site(project: Project, board: RunningBoard) -> None:
    log_guard.expect("*", "DisallowedHost|Invalid HTTP_HOST", traceback=True)
    advice = {f"{url}/v1/openapi": "ALLOWED_HOSTS" for url in board.urls.values()}
    advice |= {f"{board.urls['web']}{path}": "ALLOWED_HOSTS" for path in ("/", "/v1/boards")}
    advice |= {f"http://127.0.0.1:{project.ports[name]}/metrics": "TINYKRAFT_METRICS_HOSTS" for name in METRICS_PORTS}
    for url, variable in advice.items():
        assert requests.get(url, headers={"Host": "localhost"}, timeout=30).ok, url
        refused = requests.get(url, headers={"Host": "other.example"}, timeout=30)
        assert refused.status_code == 400 and variable in refused.text, url


@pytest.mark.ci
def test_local_guest_reads_the_console_but_not_deleted_text(board: RunningBoard) -> None:
    wait_until(lambda: all(group in board.page("/console/groups") for group in GROUPS), "the groups in the console", 120)
    elsewhere = requests.get(f"{board.urls['web']}/console", headers={"Host": "web"}, allow_redirects=False, timeout=30)
    assert elsewhere.status_code == 302

    def records() -> str:
        return "".join(board.page(f"/console/topics/article-topic/{partition}") for partition in range(3))

    article_id = board.post("soon-regretted")["id"]
    wait_until(lambda: "soon-regretted" in records(), "the event in the console", 120)
    board.made("article", "DELETE", f"articles/{article_id}")
    wait_until(lambda: "soon-regretted" not in records(), "the text withheld", 120)


def test_every_lesson_has_its_button_and_one_stops_a_consumer(project: Project) -> None:
    expect_drill()
    member = new_member(project, "learner")
    wait_until(lambda: lessons_with_a_button(member) == {lesson.drill for lesson in LESSONS}, "all buttons", 120)
    member.send("/learn/5", answer="0")
    wait_until(lambda: latest_run(project)["state"] != "running", "the end of the drill", 300)
    assert latest_run(project)["by"] == "learner"
    assert_as_claimed(latest_run(project), "popular-stops")


def test_the_consoles_buttons_make_a_group_lag_and_catch_up(project: Project, board: RunningBoard) -> None:
    member = new_member(project, "trying")

    def search() -> list[Position]:
        return [position for position in group_positions(board.bootstrap_servers) if position.group == "search"]

    def consumers() -> int:
        return len({position.member for position in search()} - {None})

    def press(**button: str) -> None:
        member.send("/console/actions", **button)

    press(start="stop:search")
    press(start="traffic:")
    wait_until(lambda: consumers() == 0 and total_lag(search()), "lag without a consumer", 120)
    wait_until(lambda: 'data-status="no_members"' in board.page("/console"), "the stopped group in the diagram", 120)
    found = board.page("/console/topics/article-topic/search?type=article.created")
    record_path = re.findall(r'href="(/console/topics/article-topic/\d+/\d+)"', found)[0]
    assert "article.created" in board.page(record_path)
    assert "Chart.js" in board.page("/console/chart.js")
    assert json.loads(board.page("/console/history?group=search"))["points"]
    assert json.loads(project.board("groups", "search", "--json"))["items"][0]["progress"]["status"] == "no_members"
    press(end="traffic:")
    press(start="consumer:search")
    press(end="stop:search")
    wait_until(lambda: consumers() == 2, "partitions on two consumers", 120)
    press(end="consumer:search")
    wait_until(lambda: consumers() == 1 and total_lag(search()) == 0, "one consumer without lag", 120)


def test_docker_sees_a_broker_as_if_it_had_no_parent_process(project: Project, board: RunningBoard) -> None:
    expect_broker_outage()

    def inspect(field: str) -> str:
        command = ["docker", "inspect", "--format", f"{{{{{field}}}}}", f"{project.name}-broker-3-1"]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout.strip()

    project.run("stop", "broker-3")
    assert inspect(".State.ExitCode") == "0"
    project.run("start", "broker-3")
    wait_until(lambda: in_sync_everywhere(board, [1, 2, 3]), "three replicas in sync", 120)
    project.attempt("exec", "--no-TTY", "broker-3", "bash", "-c", "kill -KILL -1")  # All processes except the first.
    wait_until(lambda: inspect(".RestartCount") == "1", "the restart by Docker", 120)
    wait_until(lambda: inspect(".State.Health.Status") == "healthy", "the broker's start", 120)
    wait_until(lambda: in_sync_everywhere(board, [1, 2, 3]), "three replicas in sync", 120)


@pytest.mark.parametrize("worker", ["popular-worker", "read-view-jobs"], ids=["below a parent process", "Celery"])
def test_a_frozen_worker_logs_its_stacks_and_is_restarted(project: Project, worker: str) -> None:
    container = project.run("ps", "--quiet", worker).strip()

    def restarts() -> int:
        return int(subprocess.check_output(["docker", "inspect", "--format", "{{.RestartCount}}", container], timeout=60))

    before = restarts()
    # Docker would take minutes for as many checks. The last one ends the container, and with it this script.
    script = """
        for process in /proc/[0-9]*; do
            mapfile -d '' words <$process/cmdline && [ "${words[1]}" = manage.py ] && kill -STOP ${process#/proc/}
        done
        for _ in $(seq 8); do timeout 0.3 /opt/board/scripts/worker-health.sh 8010; done
        /opt/board/scripts/worker-health.sh 8010
    """
    subprocess.run(["docker", "exec", container, "bash", "-c", script], timeout=60, check=False)
    wait_until(lambda: restarts() == before + 1 and project.states()[worker] == "running healthy", "the worker's restart")
    log = subprocess.check_output(["docker", "logs", container], stderr=subprocess.STDOUT, text=True, timeout=60)
    assert "(most recent call first)" in log.partition("is restarted; its stacks:")[2]


@pytest.mark.ci
def test_a_service_opens_its_own_database_and_no_other(project: Project) -> None:
    log_guard.expect("postgres", "permission denied for database|password authentication failed")
    for name in SERVICES_WITH_DATABASE:
        # The only login that works: its own role and database, and no superuser.
        assert project.inside(name, "python3", "-c", TRY_ALL_LOGINS, *SERVICES_WITH_DATABASE) == f"{name} {name} off"


def test_valkey_is_the_server_of_the_official_image(project: Project) -> None:
    (image,) = re.findall(r"FROM (valkey/valkey:\S+)", (ROOT / "Dockerfile").read_text())
    official = subprocess.check_output(["docker", "run", "--rm", image, "valkey-server", "--version"], text=True, timeout=300)
    (build,) = re.findall(r"_build_id:(\S+)", project.inside("valkey", "valkey-cli", "INFO", "server"))
    assert f"build={build}" in official.split()


@pytest.mark.soak
def test_corrupted_like_count_is_reported_by_verify_and_repaired(project: Project, board: RunningBoard) -> None:
    expect_repairs()
    article_id = board.post("거짓 좋아요")["id"]
    board.like(article_id, 1)

    def like_count() -> int:
        return int(board.made("read-view", "GET", f"articles/{article_id}")["like_count"])

    wait_until(lambda: is_projected(board, article_id) and like_count() == 1, "the like in the projection", 120)
    falsify = "local d = cjson.decode(redis.call('GET', KEYS[1])) d.likes.count = 99 redis.call('SET', KEYS[1], cjson.encode(d))"
    live = project.inside("valkey", "valkey-cli", "GET", "read_view:live")
    key = f"read_view:{live}:document:article:{article_id}"
    project.inside("valkey", "valkey-cli", "EVAL", falsify, "1", key)
    assert like_count() == 99
    verified = project.attempt("run", "--rm", "--no-TTY", "board", "verify")
    assert verified.returncode == 1 and article_id in verified.stdout
    project.board("jobs")  # Runs the periodic jobs, one of which repairs the projection.
    wait_until(lambda: like_count() == 1, "the article service's count", 120)


def test_a_lessons_commands_can_be_pasted_with_only_docker(project: Project) -> None:
    done = project.paste(tools.commands(DRILLS["one-post"], tools.ONLY_DOCKER))
    assert done.stdout.splitlines() == ["Created topic my-posts.", "first post"], done.stderr


@pytest.mark.ci
def test_no_process_is_root(project: Project) -> None:
    for name in (*BROKERS, "article", "article-worker", "popular-jobs"):
        assert project.inside(name, "id", "--user") == "1000"


@pytest.mark.soak
def test_end_to_end_suite_passes_under_compose(project: Project, board: RunningBoard, tmp_path: Path) -> None:
    expect_service_outage()
    log_guard.expect("*-worker", "dead letter from comment-topic-.*source: a text is needed")
    report = tmp_path / "report.xml"
    names = {f"BOARD_E2E_{SERVICES[name].variable}_URL": url for name, url in board.urls.items()}
    staff_token = project.board("token", "staff", "--staff").strip()
    environment = {
        **project.environment,
        **names,
        "BOARD_E2E_BOOTSTRAP_SERVERS": board.bootstrap_servers,
        "BOARD_E2E_STAFF_TOKEN": staff_token,
        "BOARD_E2E_STOP_ORIGINS": shlex.join(project.command("stop", "article", "comment")),
        "BOARD_E2E_START_ORIGINS": shlex.join(project.command("up", "--wait", "--no-deps", "article", "comment")),
    }
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "tests/e2e/test_board.py", "-q", f"--junitxml={report}"],
        cwd=ROOT,
        env=environment,
        capture_output=True,
        text=True,
        timeout=E2E_TIMEOUT_SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-10_000:] + done.stderr[-2_000:]
    cases = list(ElementTree.parse(report).iter("testcase"))
    assert len(cases) >= 10
    assert [case.get("name") for case in cases if case.find("skipped") is not None] == []


@pytest.mark.soak
def test_board_keeps_working_while_a_broker_is_killed_and_rejoins(project: Project, board: RunningBoard) -> None:
    expect_broker_outage()
    wait_until(lambda: in_sync_everywhere(board, [1, 2, 3]), "three replicas in sync", 120)
    with posts_written(board) as ids:
        wait_until(lambda: len(ids) >= POSTS_EACH, "posts before", 120)
        project.run("kill", "--signal", "SIGKILL", "broker-2")
        away_from = len(ids)
        wait_until(lambda: len(ids) >= away_from + POSTS_EACH, "posts while it is away", 120)
        away = ids[away_from : away_from + POSTS_EACH]
        wait_until(lambda: all(is_projected(board, post_id) for post_id in away), "posts in the projection while it is away", 120)
        assert project.states()["broker-2"].startswith("exited 137")
        wait_until(lambda: in_sync_everywhere(board, [1, 3]), "an ISR without it", 120)
        project.run("up", "--wait", "--no-deps", "broker-2")
    wait_until(lambda: in_sync_everywhere(board, [1, 2, 3]), "three replicas in sync", 120)
    wait_until(lambda: all(is_projected(board, post_id) for post_id in ids), "all posts in the projection", 120)


@pytest.mark.soak
def test_posts_are_accepted_while_all_brokers_are_down(project: Project, board: RunningBoard) -> None:
    expect_broker_outage()
    project.run("kill", *BROKERS)
    article_id = board.post("브로커 없이")["id"]
    board.like(article_id, 1)
    board.comment(article_id)  # An idle relay would log this outage only with its next event, in a later test.
    assert not is_projected(board, article_id)
    project.run("up", "--wait", "--no-deps", *BROKERS)
    wait_until(lambda: is_projected(board, article_id), "the post in the projection", 120)
    wait_until(lambda: board.made("read-view", "GET", f"articles/{article_id}")["like_count"] == 1, "the like", 120)
    wait_until(lambda: board.made("read-view", "GET", f"articles/{article_id}")["comment_count"] == 1, "the comment", 120)


def test_data_survives_down_and_up_including_a_database_without_its_own_role(project: Project, board: RunningBoard) -> None:
    """One database is first given to the superuser, as in releases before each service had its own role."""
    article_id = board.post("다시 만나요")["id"]
    board.comment(article_id)
    wait_until(lambda: board.made("read-view", "GET", f"articles/{article_id}")["comment_count"] == 1, "the comment", 120)
    # The service still runs when its role is taken away.
    log_guard.expect("article*", "permission denied for table|Internal Server Error: /v1/", traceback=True)
    log_guard.expect("postgres", "permission denied for table")
    as_before = "REASSIGN OWNED BY article TO board; DROP ROLE article; GRANT CONNECT ON DATABASE article TO PUBLIC"
    project.inside("postgres", "psql", "--username", "board", "article", "--command", as_before)
    project.run("down", "--timeout", "15")
    project.run("up", "--wait")
    assert board.made("article", "GET", f"articles/{article_id}")["title"] == "다시 만나요"
    wait_until(lambda: is_projected(board, article_id), "the post in the projection", 120)
    assert board.made("read-view", "GET", f"articles/{article_id}")["comment_count"] == 1
    later = board.post("그 뒤에")["id"]
    wait_until(lambda: is_projected(board, later), "a later post in the projection", 120)
    log_guard.expect("postgres", "permission denied for database|password authentication failed")
    assert project.inside("comment", "python3", "-c", TRY_ALL_LOGINS, *SERVICES_WITH_DATABASE) == "comment comment off"
