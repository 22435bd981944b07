"""Measures what each cache of a post's page saves (ADR 0082), or compares the CPU time of pages with another checkout.

    PYTHONPATH=tests:tests/support .venv/bin/python bench/page_caches.py [--against CHECKOUT]

Both start a board of their own. To turn caches off, the pages are rendered in this process, against that board's services. With
`--against`, each checkout runs a web process on the board's database, and they get the same requests in turn.
The cache of guests' whole pages stands before Django, so `./board bench api` measures that one.
"""

# ruff: noqa: T201 - it prints tables

import argparse
import itertools
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

sys.path.append(str(Path(__file__).resolve().parents[1]))  # The `bench` package is not installed.

import django
import requests
from board_cli.services import ROOT, SERVICES
from running_board import EmbeddedBoard
from tinykraft.testing.ports import free_ports
from waiting import wait_until

from bench.board import pages_post
from bench.harness.usage import cpu_seconds, process_trees

VIEWS = 10
CASES = {
    "member, hot post": ("shared thread", "likes"),
    "guest": ("comment pages", "thread", "Markdown"),
    "member": ("comment pages", "likes", "thread", "Markdown", "editor"),
    "member, a comment has changed": ("comment pages", "thread", "comment", "Markdown"),
    "member, all ages have changed": ("Markdown",),
}


class Board(EmbeddedBoard):
    def command(self, command, *arguments):
        """Return the command line of a `./board` command that runs with this interpreter."""
        return [sys.executable, "-P", "-m", "board_cli", command, "--data", str(self.layout.data), *arguments]


def switches():
    """Return, for each cache, the attribute to replace in order to turn it off."""
    from board_web.forum.pages.member_cache import Shared  # noqa: PLC0415 - Django has to be set up first
    from board_web.forum.pages.templatetags import board as tags  # noqa: PLC0415
    from board_web.shared.clients import comment_cache, http, like_cache  # noqa: PLC0415
    from board_web.shared.markup import markdown  # noqa: PLC0415
    from django.templatetags.cache import CacheNode  # noqa: PLC0415

    def fetch_page(url, user, query):
        return http.ask("GET", url, user=user, query=query).body

    return {
        "shared thread": (Shared, "get", lambda _shared: None),
        "comment pages": (comment_cache, "fetch_page", fetch_page),
        "likes": (like_cache, "find", lambda *_: None),
        "thread": (tags, "_thread", tags._thread.__wrapped__),
        "comment": (tags, "_render", tags._render.__wrapped__),
        "Markdown": (markdown, "render", markdown.render.__wrapped__),
        "editor": (CacheNode, "render", lambda node, context: node.nodelist.render(context)),
    }


def without_each_cache(board, article_id, member, rounds):
    """Print the cost of the post's page in each of CASES, with all caches on and with each one turned off."""
    os.environ |= board.layout.service_env(SERVICES["web"]) | {"DJANGO_SETTINGS_MODULE": "board_web.settings"}
    django.setup()
    from board_web.forum.pages import member_cache  # noqa: PLC0415
    from board_web.gateway.caching import store  # noqa: PLC0415
    from board_web.shared.clients import http  # noqa: PLC0415
    from django.conf import settings  # noqa: PLC0415
    from django.core.management import call_command  # noqa: PLC0415
    from django.test import Client  # noqa: PLC0415

    settings.STATIC_ROOT = board.layout.data / "static"
    call_command("collectstatic", interactive=False, verbosity=0)
    # A shared thread lasts for VIEWS views: as at that many views a second, on any machine.
    store.TTL_SECONDS, member_cache.RENEW_SECONDS, store.SETTLE_SECONDS = 600, 600, 0
    patches, edits = switches(), itertools.count()
    pids = process_trees(map(board.pid, ("article", "comment", "read-view")))
    first = board.made("comment", "GET", "comments", article_id=article_id)["items"][0]["id"]
    clients = {name: Client(headers={"Host": "127.0.0.1", "Accept-Encoding": "gzip"}) for name in ("guest", "member")}
    clients["member"].cookies.load(member.cookies.get_dict())

    def measure(case, cache):
        caches = {cache, *(() if "hot" in case else ("shared thread",)), *(("thread", "comment") if "ages" in case else ())}
        client, web, services = clients[case.partition(",")[0]], 0.0, 0.0
        with ExitStack() as stack:
            for name in caches - {None}:
                stack.enter_context(patch.object(*patches[name]))
            client.get(f"/a/{article_id}")
            store.store.restart()
            sent, request = [], http._neighbours.request
            stack.enter_context(patch.object(http._neighbours, "request", lambda *a, **k: sent.append(a) or request(*a, **k)))
            for _ in range(VIEWS):
                if "a comment" in case:
                    board.made("comment", "PATCH", f"comments/{first}", {"content": f"edit {next(edits)}"}, by=0)
                web, services = web - time.process_time(), services - cpu_seconds(pids)
                assert client.get(f"/a/{article_id}").status_code == requests.codes.ok
                web, services = web + time.process_time(), services + cpu_seconds(pids)
        return web * 1000 / VIEWS, services * 1000 / VIEWS, len(sent) / VIEWS

    print("| case | cache that is off | web, ms | other services, ms | requests from web |\n|---|---|--:|--:|--:|")
    for case, caches in CASES.items():
        found = [[measure(case, cache) for cache in (None, *caches)] for _ in range(rounds)]
        for cache, values in zip(("none", *caches), zip(*found, strict=True), strict=True):
            medians = (f"{statistics.median(column):.1f}" for column in zip(*values, strict=True))
            print("|", " | ".join((case, cache, *medians)), "|", flush=True)


def against(other, board, article_id, member, rounds):
    """Print the CPU time of three pages in this checkout and in the checkout `other`."""
    for _ in range(40):
        board.post()
    readers, found, servers = {"guest": pages_post.guest_session(), "member": member}, defaultdict(list), []
    with ExitStack() as stack:
        for checkout, port in zip((ROOT, other), free_ports(2), strict=True):
            command = [checkout / ".venv/bin/python", checkout / "services/web/manage.py", "web", "--port", str(port)]
            process = stack.enter_context(subprocess.Popen(command, env=board.layout.service_env(SERVICES["web"])))
            stack.callback(process.terminate)
            servers.append((process.pid, f"http://127.0.0.1:{port}"))
        wait_until(lambda: all(is_up(url) for _, url in servers), "both web processes")
        for _, path, reader in itertools.product(range(rounds + 1), ("/", "/b/free", f"/a/{article_id}"), readers):
            found[path, reader].append([pages_post.request_cpu_ms([pid], readers[reader], url + path) for pid, url in servers])
    print("| page | reader | here, ms | there, ms | ratio |\n|---|---|--:|--:|--:|")
    for (path, reader), (_warm_up, *pairs) in found.items():
        here, there = map(statistics.median, zip(*pairs, strict=True))
        print(f"| {path} | {reader} | {here:.2f} | {there:.2f} | {statistics.median(a / b for a, b in pairs):.3f} |")


def is_up(url):
    try:
        return pages_post.guest_session().get(f"{url}/livez", timeout=5).ok
    except requests.RequestException:
        return False


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--against", type=Path, metavar="CHECKOUT", help="another checkout, with its .venv")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="page-caches-") as directory:
        board = Board(Path(directory) / "data", brokers=1)
        board.up()
        try:
            pages_post.member_session(board)  # The first who signs up on the page is staff, and staff share no responses.
            article_id, member = pages_post.create_discussed_post(board), pages_post.member_session(board)
            board.made("article", "PATCH", f"articles/{article_id}", {"content": "\n\n".join([pages_post.TEXT] * 10)})
            if options.against:
                against(options.against.resolve(), board, article_id, member, options.rounds)
            else:
                without_each_cache(board, article_id, member, options.rounds)
        finally:
            board.down()


if __name__ == "__main__":
    main()
