"""A simulated user that the Kubernetes tests run in the commands' pod. It exercises the web pages, which `board load` does not.

`browse` posts pictures and reads pages until its input ends. `check` fetches every picture of those posts from every replica.
"""

import io
import os
import select
import socket
import subprocess
import sys
from pathlib import Path

import requests
from PIL import Image

WEB, ARTICLE = os.environ["WEB_URL"], os.environ["ARTICLE_URL"]
PICTURES = Path("/data/test-pictures")
session = requests.Session()


def call(method: str, url: str, **options: object) -> requests.Response:
    response = session.request(method, url, timeout=60, **options)
    response.raise_for_status()
    return response


def post_picture(token: str) -> str:
    """Return the path of the post's page."""
    file, headers = io.BytesIO(), {"Authorization": f"Bearer {token}"}
    Image.frombytes("RGB", (8, 8), os.urandom(8 * 8 * 3)).save(file, "PNG")
    picture = call("POST", f"{WEB}/v1/pictures", files={"file": file.getvalue()}, headers=headers).json()
    board_id = call("GET", f"{ARTICLE}/v1/boards").json()["items"][0]["id"]
    body = {"board_id": board_id, "title": "A picture", "content": picture["markdown"]}
    post = call("POST", f"{ARTICLE}/v1/articles", json=body, headers=headers).json()
    with PICTURES.open("a") as record:
        print(picture["url"], file=record)
    return f"/a/{post['id']}"


def browse() -> None:
    token = subprocess.check_output(["board", "token", "visitor", "--staff"], text=True).strip()
    page, steps, failures = "/", 0, 0
    while True:
        try:
            if steps % 20 == 0:
                page = post_picture(token)
            call("GET", WEB + ("/" if steps % 2 else page))
        except requests.RequestException as error:
            failures += 1
            print(error)
        steps += 1
        if select.select([sys.stdin], [], [], 0.5)[0]:
            print(f"the visitor had {failures} failures in {steps} steps")
            return


def check() -> None:
    paths, hosts = PICTURES.read_text().split(), socket.gethostbyname_ex("board-web-replicas")[2]
    assert paths and len(hosts) > 1
    for path in paths:
        assert len({call("GET", f"http://{host}:8000{path}").content for host in hosts}) == 1
    print(f"{len(hosts)} replicas serve {len(paths)} pictures")


if __name__ == "__main__":
    {"browse": browse, "check": check}[sys.argv[1]]()
