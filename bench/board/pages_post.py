"""Part of `./board bench pages`: measures the CPU time of all processes for the page of a post with 100 comments.

Back-to-back requests are served from what the web service has cached, so a lone reader who pauses is measured too.
Other benchmarks share the helpers here.
"""

import re
import secrets
import time

import requests
from running_board import EmbeddedBoard

from bench.harness.usage import cpu_seconds, process_trees
from bench.report.table import Figures

COMMENTS, WRITERS, REQUESTS = 100, 10, 50
LONE_REQUESTS, LONE_PAUSE_SECONDS = 10, 1.1  # The pause outlasts an entry of the cache.
TIMEOUT_SECONDS = 60.0
# The board counts as idle, with all events consumed, when it uses less than this share of a core.
QUIET_SHARE, QUIET_WAIT_SECONDS = 0.06, 180
TEXT = "댓글 {number}: 컨슈머 그룹마다 **자기 오프셋**이 있습니다. `acks=all`은 https://example.org/{number} 에 있습니다."
ROW = "CPU of a post with 100 comments for {reader}, all processes, {unit}"
BOUNDS = {ROW.format(reader="a guest", unit="x /livez"): 8.5, ROW.format(reader="a member", unit="x /livez"): 11.5}
THREAD_ROW = "CPU of /v1/threads with 100 comments for {reader}, all processes, x the post's page"
# For a guest both are hits of the cache, which cost about the same.
BOUNDS |= {THREAD_ROW.format(reader=reader): 1.0 for reader in ("a member", "a lone member")}


def measure(board: EmbeddedBoard, rounds: int) -> list[Figures]:
    web = board.urls["web"]
    article_id = create_discussed_post(board)
    address, found = f"{web}/a/{article_id}", []
    thread_address = f"{web}/v1/threads/{article_id}?page_size={COMMENTS}"
    readers = {"a guest": guest_session(), "a member": member_session(board)}
    apps = {"a guest": guest_session(), "a member": _token_session(board)}
    pids = process_trees(process["pid"] for process in board.processes().values())
    wait_until_idle(pids)
    for _ in range(rounds + 1):
        figures: Figures = {}
        for reader, session in readers.items():
            livez, cost = (
                request_cpu_ms(process_trees([board.pid("web")]), readers["a guest"], f"{web}/livez"),
                request_cpu_ms(pids, session, address),
            )
            figures |= {ROW.format(reader=reader, unit="x /livez"): cost / livez, ROW.format(reader=reader, unit="ms"): cost}
            figures[THREAD_ROW.format(reader=reader)] = request_cpu_ms(pids, apps[reader], thread_address) / cost
        found.append(figures)
    alone = request_cpu_ms(pids, readers["a member"], address, LONE_REQUESTS, LONE_PAUSE_SECONDS)
    app_alone = request_cpu_ms(pids, apps["a member"], thread_address, LONE_REQUESTS, LONE_PAUSE_SECONDS)
    found.append(
        {ROW.format(reader="a lone member", unit="ms"): alone, THREAD_ROW.format(reader="a lone member"): app_alone / alone}
    )
    # The first round fills caches and opens connections.
    return found[1:]


def create_discussed_post(board: EmbeddedBoard) -> str:
    """Create a post with COMMENTS comments, two thirds of them replies, and return its id."""
    article_id, last_id = board.post()["id"], None
    for number in range(COMMENTS):
        body = {"article_id": article_id, "content": TEXT.format(number=number), "parent_id": last_id if number % 3 else None}
        last_id = board.made("comment", "POST", "comments", body, by=number % WRITERS)["id"]
    return str(article_id)


def guest_session() -> requests.Session:
    session = requests.Session()
    session.trust_env = False
    return session


def member_session(board: EmbeddedBoard) -> requests.Session:
    """Sign up a new member, and return the logged-in session."""
    session, address = guest_session(), f"{board.urls['web']}/signup"
    token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', session.get(address, timeout=TIMEOUT_SECONDS).text)
    assert token is not None, "there is no form to sign up"
    form = {"csrfmiddlewaretoken": token[1], "name": f"reader-{secrets.token_hex(4)}", "password": secrets.token_urlsafe(12)}
    assert 'action="/logout"' in session.post(address, form, timeout=TIMEOUT_SECONDS).text, "the member is not logged in"
    return session


def _token_session(board: EmbeddedBoard) -> requests.Session:
    session = guest_session()
    token = board.must("token", "app-reader").strip()
    session.headers["Authorization"] = f"Bearer {token}"
    return session


def wait_until_idle(pids: list[int]) -> None:
    for _ in range(QUIET_WAIT_SECONDS):
        before = cpu_seconds(pids)
        time.sleep(1)
        if cpu_seconds(pids) - before < QUIET_SHARE:
            return
    raise AssertionError(f"the board is still busy after {QUIET_WAIT_SECONDS} s")


def request_cpu_ms(pids: list[int], session: requests.Session, address: str, count: int = REQUESTS, pause: float = 0.0) -> float:
    """Return the mean CPU time of `pids` for one request, not counting the pause after it."""
    used, before = 0.0, cpu_seconds(pids)
    for _ in range(count):
        session.get(address, timeout=TIMEOUT_SECONDS).raise_for_status()
        if pause:
            used += cpu_seconds(pids) - before
            time.sleep(pause)
            before = cpu_seconds(pids)
    return (used + cpu_seconds(pids) - before) / count * 1000
