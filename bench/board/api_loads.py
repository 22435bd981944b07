"""The loads of `./board bench api`. Each warms a site up, saturates it for some seconds, and returns the tally of those.

`members` is the number of members who take turns. With none, a guest reads.
"""

import random
from collections.abc import Iterator, Sequence
from itertools import count, islice, repeat

from bench.board.api_sites import POST, BoardSite, Site
from bench.harness.http_load import Tally

WARM_UP_SECONDS = 0.3
RESTART_WARM_UP_SECONDS = 1.0
# On a slow site the passes before a measurement would take minutes. Those after the first may end early.
PASS_SECONDS_MAX, LATER_PASSES_SECONDS_MAX = 120, 10
# Of 50 requests in the mix, one writes a post and ten read the list. The others read the posts in turn.
MIX_WRITE_EVERY, MIX_LIST_EVERY = 50, 5
MIX_MEMBERS = 2  # With as many guests, four passes cover all readers.


def one_post(site: Site, seconds: float, members: int = 0) -> Tally:
    """Read the first post, which has a like."""
    return _warm_and_send(site, _in_turn(site, site.posts[:1], _readers(site, members)), seconds)


def one_list(site: Site, seconds: float) -> Tally:
    return _warm_and_send(site, repeat(site.request(site.list_path)), seconds)


def screen(site: BoardSite, seconds: float, path: str, members: int = 0) -> Tally:
    """Read one path of a seeded board. `{id}` in it stands for the most popular post."""
    return _warm_and_send(site, _in_turn(site, [path.format(id=site.most_popular_id())], _readers(site, members)), seconds)


def member_page(site: BoardSite, seconds: float, path: str) -> Tally:
    """Like `screen`, for a member who is logged in with a browser. Pages take no token."""
    request = site.request(path.format(id=site.most_popular_id()), cookie=site.member_cookie)
    tally = _warm_and_send(site, repeat(request), seconds)
    assert tally.hits == 0, f"{tally.hits} pages came from the guests' cache"
    return tally


def posts_read_before(site: Site, seconds: float, members: int = 0) -> Tally:
    """Read all posts in turn. Of many members, each mostly gets posts that only others have read before."""
    readers = _readers(site, members)
    # In a fixed order, every round would give each member the same posts again.
    requests = _in_turn(site, site.posts, random.sample(readers, len(readers)))
    _read_all_before(site, requests)
    return _warm_and_send(site, requests, seconds)


def first_reads(site: Site, _seconds: float, members: int = 0) -> Tally:
    """Read each post once, however long that takes."""
    readers = _readers(site, members)
    spare, *unread = site.unread_posts()
    # A cache would answer the same path itself, and leave the code and the connections behind it cold.
    spare_paths = (f"{spare.partition('?')[0]}?warm_up={number}" for number in count())
    site.send((site.request(path, token=readers[0]) for path in spare_paths), RESTART_WARM_UP_SECONDS)
    tally = site.send(islice(_in_turn(site, unread, readers), len(unread)), PASS_SECONDS_MAX)
    assert tally.hits == 0, f"{tally.hits} first reads came from the cache"
    return tally


def mix(site: Site, seconds: float) -> Tally:
    """Read posts and the list, half of them as members, while 2 % of the requests write a post."""
    readers = [*_readers(site, MIX_MEMBERS), *[""] * MIX_MEMBERS]
    posts, lists = _in_turn(site, site.posts, readers), _in_turn(site, [site.list_path], readers)
    write = _write(site)

    def request(number: int) -> bytes:
        if number % MIX_WRITE_EVERY == 1:
            return write
        return next(posts if number % MIX_LIST_EVERY else lists)

    _read_all_before(site, posts)
    tally = _warm_and_send(site, map(request, count()), seconds)
    site.wait_until_applied()
    return tally


def writes(site: Site, seconds: float) -> Tally:
    """Write posts. The board's consumers are idle at the start, and may still be at work when this returns."""
    requests = repeat(_write(site))
    site.send(requests, WARM_UP_SECONDS)
    site.wait_until_applied()
    return site.send(requests, seconds)


def _write(site: Site) -> bytes:
    return site.request(site.write_path, POST, _readers(site, 1)[0])


def _readers(site: Site, members: int) -> Sequence[str]:
    """Return the tokens of this many members, or a guest's empty one."""
    return site.tokens[:members] or [""]


def _in_turn(site: Site, paths: Sequence[str], tokens: Sequence[str]) -> Iterator[bytes]:
    """Yield requests without end. Each pass gives every path to the next reader, so a pair recurs only after all others."""
    for turn in count():
        for place, path in enumerate(paths):
            yield site.request(path, token=tokens[(turn + place) % len(tokens)])


def _read_all_before(site: Site, requests: Iterator[bytes]) -> None:
    if passes := site.passes_to_fill_cache():
        site.send(islice(requests, len(site.posts)), PASS_SECONDS_MAX)
        site.send(islice(requests, (passes - 1) * len(site.posts)), LATER_PASSES_SECONDS_MAX)


def _warm_and_send(site: Site, requests: Iterator[bytes], seconds: float) -> Tally:
    site.send(requests, WARM_UP_SECONDS)
    return site.send(requests, seconds)
