"""`./board bench api`: requests a second at the board's address, beside a plain Django REST framework project.

That project runs with default settings, tuned, and tuned with `cache_page`. In each round the board and these peers take
turns, so that other load on the machine slows all alike.
"""

import argparse
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import urllib3
from board_cli.terminal import Terminal
from running_board import ANSWER_TIMEOUT_SECONDS, embedded_board

from bench.board import api_loads as loads
from bench.board.api_sites import ARTICLES, MEMBERS, POST, BoardSite, Site, plain_site
from bench.harness.http_load import Tally
from bench.report import board_table
from bench.report.board_table import AtLeast
from bench.report.table import Figures, rounded

TITLE = "The REST API"
PLAIN, TUNED, CACHED = "plain Django", "tuned Django", "Django with cache_page (stale data)"
CONFIGURATIONS = {PLAIN: "default", TUNED: "tuned", CACHED: "cached"}
DELAY = "from a post's 201 until read-view lists it, median, ms"
POSTS_PER_SECOND = 10
POLL_SECONDS = 0.002
# The groups commit their offsets only every two seconds. A longer round of writes keeps that wait a small part of it.
WRITING_FACTOR = 6
# A client that needs more of a core than this may be slower than the server that it measures.
CLIENT_SHARE_MAX = 0.8
Load = Callable[..., Tally]


@dataclass(frozen=True)
class Row:
    """A load on the board. `key` selects it in `--only`, and `goal` is the least ratio to the tuned project's rate."""

    key: str
    name: str
    load: Load
    goal: float


@dataclass(frozen=True)
class Group:
    """Rows that are compared with the same load on the peers. `name` is that load's name in the table."""

    name: str
    load: Load
    rows: Sequence[Row]
    peers: Sequence[str] = (TUNED, CACHED)


def _read_by(name: str, load: Load, *readers: tuple[str, str, int, float], peers: Sequence[str] = (TUNED, CACHED)) -> Group:
    """Return a group with one load for several readers, each given as key, suffix of the name, number of members and goal."""
    rows = [Row(key, name + suffix, partial(load, members=members), goal) for key, suffix, members, goal in readers]
    return Group(name, load, rows, peers)


def _screen(key: str, name: str, path: str, goal: float, members: int = 0) -> Row:
    return Row(f"screens/{key}", name, partial(loads.screen, path=path, members=members), goal)


READS = (
    _read_by("a post", loads.one_post, ("post/guest", "", 0, 5), ("post/member", " as a member", 1, 5), peers=[*CONFIGURATIONS]),
    Group("a list of 20", loads.one_list, [Row("list", "a list of 20", loads.one_list, 6)], [*CONFIGURATIONS]),
    _read_by(
        "all posts in turn",
        loads.posts_read_before,
        ("in-turn/guest", "", 0, 3),
        ("in-turn/4", " as 4 members", 4, 3),
        ("in-turn/200", " as 200 members", MEMBERS, 2),
    ),
    _read_by("a first read", loads.first_reads, ("first/guest", "", 0, 0.9), ("first/member", " as a member", 1, 0.9)),
    Group("a mix with 2 % new posts", loads.mix, [Row("mix", "a mix with 2 % new posts", loads.mix, 3)]),
)
# The plain project has no such screens, so they are compared with its read of one post.
SCREENS = Group(
    "a post beside the screens",
    loads.one_post,
    [
        _screen("home/guest", "/v1/home", "/v1/home", 2),
        _screen("home/member", "/v1/home as a member", "/v1/home", 0.5, members=1),
        _screen("thread/guest", "a thread", "/v1/threads/{id}", 2),
        _screen("thread/member", "a thread as a member", "/v1/threads/{id}", 0.5, members=1),
        _screen("page/home/guest", "the home page", "/", 1.5),
        Row("screens/page/home/member", "the home page as a member", partial(loads.member_page, path="/"), 0.15),
        _screen("page/post/guest", "a post's page", "/a/{id}", 0.6),
        Row("screens/page/post/member", "a post's page as a member", partial(loads.member_page, path="/a/{id}"), 0.15),
    ],
    [TUNED],
)
ROWS = [row for group in (*READS, SCREENS) for row in group.rows]
KEYS = [*(row.key for row in ROWS), "delay", "writes"]
BOUNDS: dict[str, float] = {f"{row.name}, ratio to {TUNED}": AtLeast(row.goal) for row in ROWS}
BOUNDS |= {DELAY: 40}


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench api", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="default %(default)s")
    parser.add_argument("--seconds", type=int, default=2, help="the length of one measurement of reads; default %(default)s")
    parser.add_argument("--posts", type=int, default=2000, help="how many posts each site has; default %(default)s")
    only_help = f"only print these rows; a name includes those below it, as `post` does `post/guest`: {', '.join(KEYS)}"
    parser.add_argument("--only", nargs="+", default=[], metavar="NAME", help=only_help)
    parser.add_argument("--no-write", action="store_true", help="only print the table")
    options = parser.parse_args(argv)
    if min(options.rounds, options.seconds) < 1 or options.posts < 2:
        parser.error("--rounds and --seconds must be at least 1, and --posts at least 2")
    if unknown := [name for name in options.only if not _keys_below(name)]:
        parser.error(f"--only {' '.join(unknown)}: no such row; choose from {', '.join(KEYS)}")
    options.keys = {key for name in options.only for key in _keys_below(name)} or set(KEYS)
    return options


def _keys_below(name: str) -> list[str]:
    return [key for key in KEYS if key == name or key.startswith(f"{name}/")]


def main(argv: list[str]) -> int:
    options = arguments(argv)
    board_table.report(TITLE, board_table.rows(measure(options), BOUNDS), write=not (options.no_write or options.only))
    return 0


def measure(options: argparse.Namespace) -> list[Figures]:
    with ExitStack() as servers:
        peers = {name: servers.enter_context(plain_site(chosen, options.posts)) for name, chosen in CONFIGURATIONS.items()}
        return [*_on_filled_board(peers, options), *_on_seeded_board(peers, options)]


@contextmanager
def _new_board() -> Iterator[BoardSite]:
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory, embedded_board(Path(directory) / "board") as board:
        yield BoardSite(board)


def _on_filled_board(peers: Mapping[str, Site], options: argparse.Namespace) -> Iterator[Figures]:
    """The loads that write come last, so that all others find the same posts."""
    if options.keys.isdisjoint(["delay", "writes", *(row.key for group in READS for row in group.rows)]):
        return
    with _new_board() as site:
        site.fill(options.posts)
        for group in READS:
            yield from _rounds(group, site, peers, options)
        if "delay" in options.keys:
            yield from ({DELAY: _delay_ms(site, options.seconds)} for _ in range(options.rounds))
        if "writes" in options.keys:
            yield from (_writes(site, peers, options.seconds) for _ in range(options.rounds))


def _on_seeded_board(peers: Mapping[str, Site], options: argparse.Namespace) -> Iterator[Figures]:
    if options.keys.isdisjoint(row.key for row in SCREENS.rows):
        return
    with _new_board() as site:
        site.board.must("seed")
        site.wait_until_applied()
        yield from _rounds(SCREENS, site, peers, options)


def _rounds(group: Group, site: BoardSite, peers: Mapping[str, Site], options: argparse.Namespace) -> Iterator[Figures]:
    rows = [row for row in group.rows if row.key in options.keys]
    for _ in range(options.rounds if rows else 0):
        tallies = {row.name: _checked(row.name, row.load(site, options.seconds)) for row in rows}
        peer_rates = _peer_rates(group.name, group.load, {peer: peers[peer] for peer in group.peers}, options.seconds)
        figures: Figures = {}
        for name, tally in tallies.items():
            figures |= _compared(name, tally.rate, peer_rates) | {f"{name}, cache hits, %": 100 * tally.hits / tally.responses}
        yield figures | {f"{group.name} in {peer}, per s": rate for peer, rate in peer_rates.items()}


def _writes(site: BoardSite, peers: Mapping[str, Site], seconds: int) -> Figures:
    """A post is accepted with its 201, and written when every consumer group has committed it."""
    tally = _checked("accepted posts", loads.writes(site, WRITING_FACTOR * seconds))
    accepted_at = time.monotonic()
    site.wait_until_applied()
    written_rate = tally.responses / (tally.seconds + time.monotonic() - accepted_at)
    peer_rates = _peer_rates("writing a post", loads.writes, {peer: peers[peer] for peer in (PLAIN, TUNED)}, seconds)
    figures = _compared("accepted posts", tally.rate, peer_rates) | _compared("writing a post", written_rate, peer_rates)
    return figures | {f"writing a post in {peer}, per s": rate for peer, rate in peer_rates.items()}


def _delay_ms(site: BoardSite, seconds: int) -> float:
    list_url = f"{site.board.urls['web']}{ARTICLES}?page_size=1"
    delays = []
    for _ in range(2 * seconds * POSTS_PER_SECOND):
        next_post_at = time.monotonic() + 1 / POSTS_PER_SECOND
        post = site.board.made("article", "POST", "articles", POST)
        created_at = time.monotonic()
        while urllib3.request("GET", list_url, timeout=ANSWER_TIMEOUT_SECONDS).json()["items"][0]["id"] != post["id"]:
            assert time.monotonic() - created_at < ANSWER_TIMEOUT_SECONDS, "read-view does not list the post"
            time.sleep(POLL_SECONDS)
        delays.append((time.monotonic() - created_at) * 1000)
        time.sleep(max(0, next_post_at - time.monotonic()))
    return statistics.median(delays)


def _peer_rates(name: str, load: Load, peers: Mapping[str, Site], seconds: int) -> dict[str, float]:
    return {peer: _checked(f"{name} in {peer}", load(site, seconds)).rate for peer, site in peers.items()}


def _checked(name: str, tally: Tally) -> Tally:
    """Print the result of one measurement, and make sure that it is the server's limit and not the client's."""
    share = tally.client_seconds / tally.seconds
    Terminal().say(f"{name}: {rounded(tally.rate)} per s; the client used {share:.0%} of a core")
    assert share < CLIENT_SHARE_MAX, f"{name}: the client may be the bottleneck"
    return tally


def _compared(name: str, ours: float, peer_rates: Mapping[str, float]) -> Figures:
    return {f"{name}, per s": ours} | {f"{name}, ratio to {peer}": ours / rate for peer, rate in peer_rates.items()}
