"""The steps of docs/add-tags.md, applied as printed to a copy of the source while a board runs it."""

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from zipfile import ZipFile

import pytest
import requests
from board_cli.services import ROOT
from board_events.fields import POST_ATTRIBUTES
from exercises import ACCOUNT, NEW_FILE, TIMEOUT_SECONDS, Reader, apply_diff, is_diff, parse_diff, sections
from getting_started import PYTHON
from source_copy import COPIED, SourceCopy
from waiting import wait_until

pytestmark = pytest.mark.skipif("tags" in POST_ATTRIBUTES, reason="this checkout has followed the guide already")
PAGE, KOREAN_PAGE = "docs/add-tags.md", "docs/add-tags.ko.md"
(START,), *STEPS, (TRY_IT,) = sections(PYTHON, PAGE)
DIFFS = [parse_diff(listing) for step in STEPS for listing in step if is_diff(listing)]
EDITED = {path for path, _, _ in DIFFS}
EDITED_MAX = 15
SERVICES = ("article", "read-view", "web")
# Besides the packages, the guide's commands and the checks need these.
DIRECTORIES = ("deploy", "docs", "tools", "tests/peers", "tests/support", *(f"services/{name}/tests" for name in SERVICES))
FILES = ("conftest.py", ".importlinter", "LICENSE", *(path.name for path in ROOT.glob("docker-compose*.yml")))


class Copy(SourceCopy):
    def __init__(self, root: Path) -> None:
        super().__init__(root)
        for name in DIRECTORIES:
            shutil.copytree(ROOT / name, root / name)
        for name in FILES:
            shutil.copy(ROOT / name, root)

    def follow(self, step: list[str]) -> None:
        for listing in step:
            if is_diff(listing):
                apply_diff(self.root, listing)
            else:
                self.shell(listing)

    def pytest(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = [self.python, "-m", "pytest", "-q", "--tb=short", "-k", "not postgresql", *arguments]
        return subprocess.run(command, cwd=self.root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


@pytest.fixture
def copy(tmp_path: Path) -> Iterator[Copy]:
    source = Copy(tmp_path)
    with source.reserved_ports:
        yield source


def test_every_diff_matches_one_place_in_at_most_15_files() -> None:
    """This is not in the quick tier, which must still pass after a reader has changed those places."""
    texts = {path: (ROOT / path).read_text("utf-8") for path, before, _ in DIFFS if before != NEW_FILE}
    assert [(path, before) for path, before, _ in DIFFS if path in texts and texts[path].count(before) != 1] == []
    assert len(EDITED) <= EDITED_MAX
    assert f"You edit {len(EDITED)} files" in (ROOT / PAGE).read_text("utf-8")


@pytest.mark.quick
def test_the_korean_page_has_the_same_code() -> None:
    english, korean = (re.findall(r"^```.*?^```$", (ROOT / page).read_text("utf-8"), re.M | re.S) for page in (PAGE, KOREAN_PAGE))
    assert korean == english
    assert len(english) > len(DIFFS)


@pytest.mark.timeout(600)
def test_tags_are_listed_compared_exported_imported_and_erased(copy: Copy) -> None:
    model, *other_steps = STEPS
    with copy.started(START) as reader:
        copy.follow(model)
        undecided = copy.pytest("services/article/tests/test_fields.py").stdout
        assert "An emptied post keeps ['tags']" in undecided and "./board export leaves out ['tags']" in undecided, undecided
        for step in other_steps:
            copy.follow(step)
        decided = copy.pytest("services/article/tests/test_fields.py")
        assert decided.returncode == 0, decided.stdout

        wait_until(lambda: runs_the_new_code(reader), "the new code")
        article_id = json.loads(reader.run(TRY_IT))["id"]
        wait_until(lambda: "An egret" in reader.get("/tags/birds").text, "the post on the tag's page")
        assert 'href="/tags/birds"' in reader.get(f"/a/{article_id}").text
        use_tags(reader, copy.root / "club.zip")

    generated = {str(path) for path in copy.changed_files((*COPIED, "deploy", "docs"))} - EDITED
    assert generated == {"docs/Caddyfile", *(path for path in generated if path.endswith("_article_tags.py"))}


def runs_the_new_code(reader: Reader) -> bool:
    try:
        return all(reader.get(path).ok for path in ("/tags/birds", "/read-view/v1/tags/birds/articles", "/v1/articles"))
    except requests.ConnectionError:
        return False  # The web service is restarting.


def use_tags(reader: Reader, archive: Path) -> None:
    token = requests.post(f"{reader.url}/v1/accounts", json=ACCOUNT, timeout=TIMEOUT_SECONDS).json()["token"]

    def call(method: str, path: str, body: Any = None) -> requests.Response:
        headers = {"Authorization": f"Bearer {token}", "Idempotency-Key": "one-key"}
        return requests.request(method, f"{reader.url}/v1/{path}", json=body, headers=headers, timeout=TIMEOUT_SECONDS)

    def boards_with(tag: str) -> list[str] | None:
        response = reader.get(f"/read-view/v1/tags/{tag}/articles")
        return sorted(item["board_id"] for item in response.json()["items"]) if response.ok else None

    body = {"board_id": "1", "title": "A catch", "content": "", "tags": ["carp"]}
    post = call("POST", "articles", body).json()
    assert call("POST", "articles", body).json() == post
    assert call("POST", "articles", body | {"tags": ["pike"]}).status_code == 409
    assert call("PATCH", f"articles/{post['id']}", {"tags": ["pike"]}).json()["tags"] == ["pike"]
    wait_until(lambda: (boards_with("carp"), boards_with("pike")) == ([], ["1"]), "the edit in the index")
    assert [exported["tags"] for exported in call("GET", "accounts/me/data").json()["posts"]] == [["pike"]]

    reader.run(f"./board export {archive}")
    with ZipFile(archive) as files:
        lines = files.read("boards/free/messages.jsonl").splitlines()
    assert [json.loads(line)["tags"] for line in lines] == [["birds"], ["pike"]]
    other_board = call("GET", "boards").json()["items"][1]
    reader.run(f"./board import --board {other_board['slug']} --from free {archive}")
    wait_until(lambda: boards_with("pike") == ["1", other_board["id"]], "the imported post in the index")

    assert call("DELETE", f"articles/{post['id']}/text").status_code == 204
    assert call("GET", f"articles/{post['id']}").json()["tags"] == []
    wait_until(lambda: boards_with("pike") == [other_board["id"]], "the emptied post to leave the index")


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_the_changed_services_pass_their_checks_and_quick_tests(copy: Copy) -> None:
    with copy.started(START):
        for step in STEPS:
            copy.follow(step)
    for name in SERVICES:
        copy.shell(f".venv/bin/python tools/check.py {name}")
        done = copy.pytest("--tier", "quick", f"services/{name}")
        assert done.returncode == 0, done.stdout
