"""A simulated user that the Kubernetes tests run in the commands' pod. It exercises the web pages, which `board load` does not.

`browse READERS` posts pictures and reads pages until its input ends, while that many further threads read through web's cache.
`check` fetches every picture of those posts from every replica. `edit` checks that an edit reaches every replica's cache.
"""

import io
import itertools
import os
import select
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import requests
from PIL import Image

WEB, ARTICLE = os.environ["WEB_URL"], os.environ["ARTICLE_URL"]
PICTURES = Path("/data/test-pictures")
READER_PAUSE_SECONDS = 0.1
# The first read of a replica misses, and so does one that comes after its entry has expired.
READS_UNTIL_A_HIT_MAX = 100
session = requests.Session()
session.headers["Host"] = "localhost"  # The replicas do not accept their IP addresses as host names.


def call(method: str, url: str, **options: object) -> requests.Response:
    response = session.request(method, url, timeout=60, **options)
    response.raise_for_status()
    return response


def post_picture(token: str) -> str:
    """Return the post's id."""
    file, headers = io.BytesIO(), {"Authorization": f"Bearer {token}"}
    Image.frombytes("RGB", (8, 8), os.urandom(8 * 8 * 3)).save(file, "PNG")
    picture = call("POST", f"{WEB}/v1/pictures", files={"file": file.getvalue()}, headers=headers).json()
    board_id = call("GET", f"{ARTICLE}/v1/boards").json()["items"][0]["id"]
    body = {"board_id": board_id, "title": "A picture", "content": picture["markdown"]}
    post = call("POST", f"{ARTICLE}/v1/articles", json=body, headers=headers).json()
    with PICTURES.open("a") as record:
        print(picture["url"], file=record)
    return post["id"]


def new_token() -> str:
    return subprocess.check_output(["board", "token", "visitor", "--staff"], text=True).strip()


def replicas() -> list[str]:
    hosts = socket.gethostbyname_ex("board-web-replicas")[2]
    assert len(hosts) > 1
    return [f"http://{host}:8000" for host in hosts]


def read_until(ended: threading.Event, token: str, post_id: str) -> tuple[int, int]:
    """Read as a guest and as a member, and return the numbers of failures and of reads.

    Each read opens a connection, so that the Service spreads them over the replicas, old and new.
    """
    lists = ("/", "/v1/home", "/v1/popular", "/read-view/v1/articles", "/v1/search?q=picture")
    posts = (f"/a/{post_id}", f"/v1/articles/{post_id}", f"/v1/threads/{post_id}", f"/v1/comments?article_id={post_id}")
    callers = ({}, {"Authorization": f"Bearer {token}"})
    turns = itertools.cycle(itertools.product(callers, (*lists, *posts)))
    failures, reads = 0, 0
    while not ended.wait(READER_PAUSE_SECONDS):
        headers, path = next(turns)
        reads += 1
        try:
            requests.get(WEB + path, headers=headers, timeout=60).raise_for_status()
        except requests.RequestException as error:
            failures += 1
            print(error)
    return failures, reads


def post_and_read_pages(token: str) -> None:
    page, steps, failures = "/", 0, 0
    while True:
        try:
            if steps % 20 == 0:
                page = f"/a/{post_picture(token)}"
            call("GET", WEB + ("/" if steps % 2 else page))
        except requests.RequestException as error:
            failures += 1
            print(error)
        steps += 1
        if select.select([sys.stdin], [], [], 0.5)[0]:
            print(f"the visitor had {failures} failures in {steps} steps")
            return


def browse(reader_count: str) -> None:
    token, ended = new_token(), threading.Event()
    with ThreadPoolExecutor(1 + int(reader_count)) as pool:
        try:
            readers = [pool.submit(read_until, ended, token, post_picture(token)) for _ in range(int(reader_count))]
            post_and_read_pages(token)
        finally:
            ended.set()
    for reader in readers:
        failures, reads = reader.result()
        print(f"a reader had {failures} failures in {reads} reads")


def check() -> None:
    paths, addresses = PICTURES.read_text().split(), replicas()
    assert paths
    for path in paths:
        assert len({call("GET", address + path).content for address in addresses}) == 1
    print(f"{len(addresses)} replicas serve {len(paths)} pictures")


def edit() -> None:
    token, addresses = new_token(), replicas()
    path = f"/v1/articles/{post_picture(token)}"
    for reading, writing in itertools.permutations(addresses, 2):
        responses = (call("GET", reading + path) for _ in range(READS_UNTIL_A_HIT_MAX))
        assert any(response.headers.get("Cache-Status") == "board; hit" for response in responses)
        title = f"Edited through {writing} for {reading}"
        call("PATCH", writing + path, json={"title": title}, headers={"Authorization": f"Bearer {token}"})
        assert call("GET", reading + path).json()["title"] == title
    print(f"{len(addresses)} replicas cache a post until it is edited")


if __name__ == "__main__":
    {"browse": browse, "check": check, "edit": edit}[sys.argv[1]](*sys.argv[2:])
