"""`./board bench size`: measures requests and a purge on a board of a million posts and comments on PostgreSQL.

One board is measured twice: after `./board seed`, and after `bulk` has multiplied it. CPU time is that of all processes,
including PostgreSQL and Valkey, and the idle board's use is subtracted from that of a request. Other programs may run meanwhile,
but they lengthen the delays of new posts during the purge, which erases deleted texts from all files.
"""

import argparse
import math
import statistics
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Mapping
from itertools import cycle

from board_cli.deployment.purge_record import Record
from board_cli.running.clients.groups import wait_for_groups
from board_cli.services import GROUPS
from board_cli.terminal import Terminal
from peers.postgresql import PostgresMissing
from redis import Redis
from waiting import wait_until

from bench.board import bulk
from bench.board.pages_post import member_session
from bench.board.postgresql_board import DATABASES, PostgresqlBoard, postgresql_board
from bench.harness.requirements import NotRun
from bench.report import board_table
from bench.report.table import Figures

TITLE = "A large board"
CATCH_UP_SECONDS_MAX = 3600.0
OUTBOX_POLL_SECONDS = 0.5
POSTS, COMMENTS_PER_POST = 200_000, 4
ROUNDS, REQUESTS = 3, 40
IDLE_SECONDS, QUIET_SECONDS, QUIET_WAITS_MAX = 8, 1.0, 30
# Words and a phrase of the seeded texts, whose matches multiply with the board, and a word that no text has.
QUERIES = ("the", "요", "점심", "kafka", '"in the"', "희귀한낱말")
BETWEEN_WRITES_SECONDS, POLL_SECONDS, TIMEOUT_SECONDS = 2.0, 0.1, 600.0
GROWTH = "{}: CPU, x the seeded board"
PURGE, DELAY, REFUSED = "purge: CPU per stored text, ms", "purge: longest time from write to list, s", "purge: requests refused"
REQUEST_BOUNDS = {GROWTH.format(name): 1.5 for name in ("list", "post", "search", "write")}
PURGE_BOUNDS = {PURGE: 1, DELAY: 2, REFUSED: 0}
BOUNDS = REQUEST_BOUNDS | PURGE_BOUNDS
# The processes whose shares of each kind of request docs/scaling.md calculates with. Comment's worker is the busiest relay.
SHARES = {
    "list": ("web", "valkey"),
    "post": ("web", "valkey"),
    "search": ("web",),
    "write": ("notification worker", "comment worker", "valkey"),
}


def log(text: str) -> None:
    Terminal().say(f"{time.strftime('%H:%M:%S')} {text}")


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench size", description="Measure a large board beside the seeded one.")
    parser.add_argument("--posts", type=int, default=POSTS, help="with four times as many comments (default %(default)s)")
    parser.add_argument("--rounds", type=int, default=ROUNDS, help=f"of {REQUESTS} requests of each kind (default {ROUNDS})")
    parser.add_argument("--only", choices=("requests", "purge"), help="measure this alone, and write nothing")
    parser.add_argument("--verify", action="store_true", help="run ./board verify after the purge")
    parser.add_argument("--no-write", action="store_true", help="do not write the results into bench/RESULTS.md")
    options = parser.parse_args(argv)
    if min(options.posts, options.rounds) < 1:
        parser.error("--posts and --rounds must be at least 1")
    if options.verify and options.only == "requests":
        parser.error("argument --verify: with --only requests the copies are not written to the log")
    return options


def main(argv: list[str]) -> int:
    options = arguments(argv)
    figures = measure_new_board(options)
    bounds = {name: bound for name, bound in BOUNDS.items() if name in figures}
    is_whole = options.only is None and options.posts == POSTS
    board_table.report(TITLE, board_table.rows([figures], bounds), write=is_whole and not options.no_write)
    return int(any(figures[name] > bound for name, bound in bounds.items()))


def measure_new_board(options: argparse.Namespace) -> Figures:
    """Start a board and measure it. Raises NotRun without PostgreSQL."""
    try:
        with postgresql_board() as board:
            return measure(board, options)
    except PostgresMissing as missing:
        raise NotRun(str(missing)) from missing


def measure(board: PostgresqlBoard, options: argparse.Namespace) -> Figures:
    log(f"seeding the board in {board.layout.data}")
    seed(board)
    requests = kinds_of_request(board) if options.only != "purge" else {}
    small = costs(board, requests, options.rounds, "seeded")
    wait_for_consumers(board)
    before = board.cpu().total() + time.process_time()
    bulk.multiply(board, math.ceil(options.posts / count(board, "article")), log)
    log(f"made in {board.cpu().total() + time.process_time() - before:.0f} s of CPU")
    figures = logged(sizes(board))
    _replace_author(board)
    for name, cost in costs(board, requests, options.rounds, "large").items():
        figures |= logged({GROWTH.format(name): cost.total() / small[name].total(), f"{name}: CPU, ms": cost.total()})
        figures |= {f"{name}: CPU in {process}, ms": cost[process] for process in SHARES[name]}
    if options.only != "requests":
        bulk.fill_log(board, log)
        wait_for_consumers(board)
        _replace_author(board)
        figures |= logged(purge(board) | sizes(board))
    if options.verify:
        subprocess.run(board.command("verify"), env=board.environment, check=True)
    return figures


def wait_for_consumers(board: PostgresqlBoard) -> None:
    """Wait until the outboxes are empty and the consumer groups have no lag."""
    deadline = time.monotonic() + CATCH_UP_SECONDS_MAX
    while any(board.made(name, "GET", "outbox")["unsent"] for name in ("article", "comment")):
        assert time.monotonic() < deadline, "the outboxes did not become empty"
        time.sleep(OUTBOX_POLL_SECONDS)
    assert wait_for_groups(board.bootstrap_servers, GROUPS, CATCH_UP_SECONDS_MAX) == []


def _replace_author(board: PostgresqlBoard) -> None:
    """Let a new member sign up for the next write, because an access token can expire during a step that takes an hour."""
    board.people.clear()


def logged(figures: Figures) -> Figures:
    log("; ".join(f"{name} {value:,.2f}" for name, value in figures.items()))
    return figures


def by_process(used: Mapping[str, float]) -> str:
    """List the processes that have at least a hundredth of the sum, the largest first."""
    total = sum(used.values())
    return f"{total:.2f} ms: " + ", ".join(f"{name} {ms:.2f}" for name, ms in Counter(used).most_common() if ms >= total / 100)


def count(board: PostgresqlBoard, service: str) -> int:
    """Return the number of articles or of comments."""
    with board.connect(service) as connection:
        return connection.execute(f"SELECT count(*) FROM {service}").fetchone()[0]  # noqa: S608 - a fixed name


def newest_ids(board: PostgresqlBoard) -> list[str]:
    return [item["id"] for item in board.made("article", "GET", "articles", page_size=REQUESTS)["items"]]


def seed(board: PostgresqlBoard) -> None:
    """Seed the board, and add the few comments that it lacks for COMMENTS_PER_POST."""
    done = board.run("seed")
    # On a busy machine the command may time out before the consumers have caught up.
    assert done.returncode == 0 or "are written" in done.stderr, done.stdout + done.stderr
    posts, ids = count(board, "article"), cycle(newest_ids(board))
    for _ in range(posts * COMMENTS_PER_POST - count(board, "comment")):
        board.comment(next(ids))
    wait_for_consumers(board)
    for name in DATABASES:
        with board.connect(name) as connection:
            connection.execute("VACUUM ANALYZE")


def kinds_of_request(board: PostgresqlBoard) -> dict[str, Callable[[int], object]]:
    """Return functions that send the n-th request of their kind. Posts are read in turn, so none is cached as a hot one."""
    member, ids = member_session(board), newest_ids(board)
    # Comments are written below a post that is not read, so that the pages stay the same.
    discussed = board.made("read-view", "GET", "articles", page_size=REQUESTS, page=2)["items"][0]["id"]
    slugs = [listed["slug"] for listed in board.made("article", "GET", "boards")["items"]]

    def get(path: str, **query: str) -> None:
        member.get(board.urls["web"] + path, params=query, timeout=TIMEOUT_SECONDS).raise_for_status()

    return {
        "list": lambda number: get(f"/b/{slugs[number % len(slugs)]}"),
        "post": lambda number: get(f"/a/{ids[number]}"),
        "search": lambda number: get("/search", q=QUERIES[number % len(QUERIES)]),
        "write": lambda number: board.post() if number % (COMMENTS_PER_POST + 1) == 0 else board.comment(discussed),
    }


def finish_background_work(board: PostgresqlBoard) -> None:
    """Let PostgreSQL and Valkey finish writing, which would otherwise inflate the idle CPU time that is subtracted."""
    with board.connect("postgres") as connection:
        connection.execute("CHECKPOINT")
    with Redis(port=board.layout.port_numbers.valkey_port) as client:
        wait_until(lambda: not client.info("persistence")["aof_rewrite_in_progress"], "Valkey's AOF rewrite", TIMEOUT_SECONDS)


def costs(
    board: PostgresqlBoard, requests: Mapping[str, Callable[[int], object]], rounds: int, label: str
) -> dict[str, Counter[str]]:
    """Return the median CPU time of each kind of request in ms, by process."""
    if not requests:
        return {}
    finish_background_work(board)
    began, before = time.monotonic(), board.cpu()
    time.sleep(IDLE_SECONDS)
    idle = Counter({name: used / (time.monotonic() - began) for name, used in (board.cpu() - before).items()})
    log(f"{label}, a second of the idle board: {by_process({name: used * 1000 for name, used in idle.items()})}")
    medians = {}
    for kind, send in requests.items():
        found = [one_round(board, send, idle) for _ in range(rounds + 1)]
        # The first round fills caches and opens connections.
        median = sorted(found[1:], key=Counter.total)[rounds // 2]
        log(f"{label}, {kind}: {by_process(median)}")
        medians[kind] = median
    log(f"{label}, PostgreSQL's ms for each query: " + ", ".join(f"{query} {query_ms(board, query):.1f}" for query in QUERIES))
    return medians


def query_ms(board: PostgresqlBoard, query: str, times: int = 10) -> float:
    before = board.cpu()["postgresql"]
    for _ in range(times):
        board.made("search", "GET", "search", q=query)
    return (board.cpu()["postgresql"] - before) / times * 1000


def one_round(board: PostgresqlBoard, send: Callable[[int], object], idle: Mapping[str, float]) -> Counter[str]:
    """Return the CPU time of one request in ms, by process. `idle` has the share of a core that each uses anyway."""
    began, before = time.monotonic(), board.cpu()
    for number in range(REQUESTS):
        send(number)
    # Querying the consumers' lag would cost as much as several requests, so wait for their CPU use to drop instead.
    for _ in range(QUIET_WAITS_MAX):
        earlier = board.cpu().total()
        time.sleep(QUIET_SECONDS)
        if board.cpu().total() - earlier < 2 * sum(idle.values()) * QUIET_SECONDS:
            break
    used, seconds = board.cpu() - before, time.monotonic() - began
    return Counter({name: (used[name] - idle[name] * seconds) / REQUESTS * 1000 for name in {*used, *idle}})


def sizes(board: PostgresqlBoard) -> Figures:
    figures: Figures = {"posts": count(board, "article"), "comments": count(board, "comment")}
    with board.connect("postgres") as connection:
        for name in DATABASES:
            figures[f"database of {name}, MB"] = connection.execute("SELECT pg_database_size(%s)", [name]).fetchone()[0] / 1e6
    with Redis(port=board.layout.port_numbers.valkey_port) as client:
        figures["memory of Valkey, MB"] = client.info("memory")["used_memory"] / 1e6
    segments = (board.layout.data / board.broker_names()[0]).rglob("*-topic-?/*.log")
    return figures | {"events on one broker, MB": sum(path.stat().st_size for path in segments) / 1e6}


def purge(board: PostgresqlBoard) -> Figures:
    """Delete a post and purge. The CPU time includes that of the idle board, and of the posts that are written meanwhile."""
    board.made("article", "DELETE", f"articles/{board.post()['id']}")
    texts, delays, refused = count(board, "article") + count(board, "comment"), [], 0
    began, before = time.monotonic(), board.cpu()
    with subprocess.Popen(board.command("purge"), env=board.environment, stdin=subprocess.DEVNULL) as command:
        while command.poll() is None:
            try:
                delays.append(seconds_until_listed(board))
            except (AssertionError, OSError) as error:
                refused += 1
                log(f"refused: {error}")
            time.sleep(BETWEEN_WRITES_SECONDS)
    # The largest tables cannot be rewritten while requests go on. The purge then does all its other work, and fails at the end.
    problem = Record(board.layout.data).history().problem
    is_only_too_large = all("quiet hour" in part or "cannot be rewritten" in part for part in problem.split("; "))
    assert command.returncode == 0 or is_only_too_large, f"the purge has failed:{board.logs()}"
    seconds = time.monotonic() - began
    wait_for_consumers(board)
    used = {name: cpu / texts * 1000 for name, cpu in (board.cpu() - before).items()}
    log(f"purge, for each of {texts:,} texts: {by_process(used)}")
    return {
        PURGE: sum(used.values()),
        DELAY: max(delays),
        "purge: median time from write to list, s": statistics.median(delays),
        REFUSED: refused,
        "purge: seconds": seconds,
    }


def seconds_until_listed(board: PostgresqlBoard) -> float:
    """Write a post, and return the time from the start of that request until it heads read-view's list."""
    began, article_id = time.monotonic(), board.post()["id"]
    while time.monotonic() - began < TIMEOUT_SECONDS:
        time.sleep(POLL_SECONDS)
        if board.made("read-view", "GET", "articles", page_size=1, view="short")["items"][0]["id"] == article_id:
            break
    if (seconds := time.monotonic() - began) > PURGE_BOUNDS[DELAY]:
        log(f"a post took {seconds:.1f} s to reach the list")
    return seconds
