"""Schemathesis makes valid and invalid requests from each service's OpenAPI document, and compares the answers with it.

Its writes become events, so afterwards every consumer must have caught up, and `./board verify` must find that the projections
(read models) agree with the databases.

In the API, "boards" are the site's forums.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import log_guard
import pytest
from board_cli.running.clients.groups import wait_for_groups
from board_cli.services import GROUPS, SERVICES
from running_board import ANSWER_TIMEOUT_SECONDS, COMMAND_TIMEOUT_SECONDS, EmbeddedBoard, embedded_board, given_board
from suites import SOAK
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="these tests start a board of their own"),
    pytest.mark.timeout(600),  # the first one also starts the board
]
SEED = 9
# Random examples, in addition to the requests derived from each field's bounds. Outside the soak tier, the fuzzing phase is
# skipped, so they occur only in the stateful phase.
EXAMPLES_PER_OPERATION = 5
# Notification's only DELETEs switch off a mute or a follow, and a later GET reports that with 200 rather than 404.
WITHOUT_USE_AFTER_FREE = "--exclude-checks=use_after_free"
# The statuses that may answer a valid request are Schemathesis's defaults and 412, for the ETags that it makes up for If-Match.
STATUSES = ["2xx", "3xx", "401", "403", "404", "409", "412", "429", "5xx"]
# The routes that read a post or its comments may also answer 410, because an earlier request may have deleted the post.
ROUTES_WITH_410 = r"/v1/(comments|threads|reports|saved)\b|GET .*/v1/articles/\{\w+\}(/comment-count|/\w+-comment)?$"
CONFIGURATION = f"""
[checks.positive_data_acceptance]
expected-statuses = {json.dumps(STATUSES)}

[[operations]]
include-name-regex = '{ROUTES_WITH_410}'
checks.positive_data_acceptance.expected-statuses = {json.dumps([*STATUSES, "410"])}
"""
HOOKS = {"SCHEMATHESIS_HOOKS": "schemathesis_hooks", "PYTHONPATH": str(Path(__file__).parents[1] / "support")}


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Where Schemathesis keeps its findings, and tables of Unicode that take seconds to compute."""
    path = tmp_path_factory.mktemp("schemathesis")
    (path / "schemathesis.toml").write_text(CONFIGURATION, encoding="utf-8")
    return path


@pytest.fixture(scope="module")
def fuzzed_board(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedBoard]:
    """Yield a seeded board that no other file uses, because Schemathesis renames, pins, hides and deletes what it finds."""
    with embedded_board(tmp_path_factory.mktemp("fuzzed")) as board:
        board.must("seed", "--small")
        assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
        yield board
        assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
        assert board.must("verify").endswith("no difference\n")


@pytest.fixture
def _public_again(fuzzed_board: EmbeddedBoard, name: str) -> Iterator[None]:
    """Make the site public again afterwards, because Schemathesis makes it private and later tests could then read less."""
    yield
    if name == "article":
        staff = {"Authorization": f"Bearer {fuzzed_board.staff_token()}"}
        assert fuzzed_board.ask("article", "PUT", "reading", {"site": "everybody"}, headers=staff).ok
        for board_id, reading in fuzzed_board.made("article", "GET", "reading")["boards"].items():
            if reading != "everybody":
                assert fuzzed_board.ask("article", "PATCH", f"boards/{board_id}", {"reading": "everybody"}, headers=staff).ok


def run_schemathesis(document_url: str, token: str, directory: Path, options: list[str]) -> None:
    log_guard.expect("*", "uvicorn.error: Invalid HTTP request received")  # It tries a null byte in a header.
    done = subprocess.run(
        [
            str(Path(sys.executable).with_name("schemathesis")),
            "run",
            document_url,
            f"--header=Authorization: Bearer {token}",
            f"--seed={SEED}",
            f"--request-timeout={ANSWER_TIMEOUT_SECONDS}",
            "--no-color",
            *options,
        ],
        cwd=directory,
        env=os.environ | HOOKS,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=COMMAND_TIMEOUT_SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.usefixtures("_public_again")
@pytest.mark.parametrize("name", SERVICES)
def test_every_response_conforms_to_the_openapi_document(
    fuzzed_board: EmbeddedBoard, name: str, directory: Path, pytestconfig: pytest.Config
) -> None:
    # Requests to the web service may revoke the caller's tokens, so they use a separate account.
    token = fuzzed_board.must("token", "schemathesis", "--staff").strip() if name == "web" else fuzzed_board.staff_token()
    options = [f"--max-examples={EXAMPLES_PER_OPERATION}"]
    if pytestconfig.option.tier != SOAK:
        options.append("--phases=examples,coverage,stateful")
    if name == "notification":
        options.append(WITHOUT_USE_AFTER_FREE)
    run_schemathesis(f"{fuzzed_board.urls[name]}/v1/openapi", token, directory, options)


@pytest.mark.parametrize(
    ("phases", "examples"),
    [
        ("examples,fuzzing", 1),
        pytest.param("coverage", 1, marks=pytest.mark.soak),
        pytest.param("fuzzing", 20, marks=pytest.mark.soak),
        pytest.param("stateful", 20, marks=pytest.mark.soak),
    ],
)
def test_every_response_of_the_one_address_conforms_to_the_joined_document(
    fuzzed_board: EmbeddedBoard, directory: Path, phases: str, examples: int
) -> None:
    """The caller is an ordinary member: the examples name real posts, which staff could hide or delete."""
    fuzzed_board.post(board_id=fuzzed_board.new_board())  # An earlier test may have reserved the seeded boards for staff.
    wait_until(lambda: "x-missing-services" not in fuzzed_board.page("/api/openapi.json"), "a document with every service")
    token = fuzzed_board.must("token", "api-member").strip()
    options = [f"--phases={phases}", f"--max-examples={examples}", WITHOUT_USE_AFTER_FREE]
    run_schemathesis(f"{fuzzed_board.urls['web']}/api/openapi.json", token, directory, options)
