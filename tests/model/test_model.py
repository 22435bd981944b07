"""Model-based test of access control: after random actions, a real board must show exactly what a model allows. See README.md.

A `Run` holds a board and the model, which tracks who may read what. `Steps` are the users' and the operator's actions, each
applied to both, and `sweep` reads every route and compares it with the model. With `races`, a step does not wait until its events
are consumed. A route that `routes.py` does not classify is read too, and must show nothing that its reader may not read.
"""

import os
import shutil
import sys
import sysconfig
from collections.abc import Iterator, Set
from contextlib import contextmanager
from pathlib import Path
from random import Random

import log_guard
import pytest
from mail_server import MailServer
from model import routes
from model.machine import take_random_steps
from model.run import Run
from model.steps import STEPS, Steps
from repeats import soak_after
from running_board import embedded_board

SHORT_STEPS = 400
LONG_STEPS = int(os.environ.get("BOARD_MODEL_STEPS") or 400)
# The kinds of step in a short run.
SHORT_RUN_KINDS = STEPS.keys() - {
    "kill",
    "rebuild",
    "purge",
    "back_up",
    "restore",
    "open_everything",
    "import_thread",
    "claim_import",
    "give_import",
}
# A short run checks the cache around one write of each of these kinds, and a long run around every write.
SHORT_RUN_CACHE_KINDS = {"write_comment", "edit", "like", "vote", "hide", "move", "delete_post", "change_board", "suspend"}
PRINTED_STEPS = 60
# A deliberate leak: services consider every post readable without asking, and so trust their own, possibly outdated, record of
# which forum a post is in. It is planted either in web, whose streams would always show it first, or in the other services.
PLANTED_LEAK = (
    "import sys; from board_rules.reading.policy import Scope; usual = Scope.readable; "
    "Scope.readable = lambda self, ids, usual=usual, modules=sys.modules: "
    "set(ids) if ('board_web' in modules) == {is_in_web} else usual(self, ids)"
)
# Deliberate faults of the cache, each with a kind of step that shows it.
PLANTED_CACHE_BUGS = {
    "owners note no change": ("from servicekit.outbox.changes import Changes; Changes.note = lambda *_, **__: None", "edit"),
    "projections name no group": (
        "from servicekit.projections.transaction import BufferedTransaction; BufferedTransaction.invalidate = lambda *_: None",
        "edit",
    ),
    "a new policy drops nothing": (
        "from servicekit.outbox.changes import Changes; usual = Changes.invalidate; "
        "Changes.invalidate = lambda self, *groups, usual=usual: '*' in groups or usual(self, *groups)",
        "change_board",
    ),
    "no response is personal": (
        "from servicekit.rest import caching; usual = caching.cacheable; "
        "caching.cacheable = lambda *given, usual=usual, **named: usual(*given, **named | {'is_personal': False})",
        "like",
    ),
}
# The index of viewed posts uses the Valkey key that marks open pages, which exists only while a stream is open.
PLANTED_VIEWERS_BUG = (
    "from board_web.forum.counting import viewers; usual = viewers.arguments; "
    "viewers.arguments = lambda *given, usual=usual: (found := usual(*given)) and ['board_web:pages-open', *found[1:]]"
)
# Only a bound: a planted fault of the cache is mostly found within ten steps.
PLANTED_CACHE_STEPS_MAX = 300


@contextmanager
def club(
    directory: Path, seed: int, *, races: bool, cache_once_in: Set[str] | None = None, environment: dict[str, str] | None = None
) -> Iterator[Steps]:
    """Start a board with its first users, yield the steps, and check everything at the end. A failure notes the seed."""
    mail = MailServer()
    # A step can revoke a member's tokens just while the worker asks for their mail with one.
    log_guard.expect("web-worker", r"the mail for user \d+ is tried again in .*the token has been revoked")
    # The test learns from the committed offsets that a step's events have arrived.
    settings = mail.environment | {"BOARD_SIGN_UP": "invitation", "BOARD_COMMIT_INTERVAL_MS": "1"} | (environment or {})
    with mail.up(), embedded_board(directory / "data", brokers=1, environment=settings) as board:
        run = Run(board, mail, directory, seed, races=races, cache_once_in=cache_once_in)
        try:
            steps = Steps(run)
            steps.found_club(Random(f"founding {seed}"))
            yield steps
            with run.timed("checks"):
                run.sweep()
            run.streams.require_deliveries()
            assert len(run.compared_viewer_counts.keys() - {0}) > 1, "all viewed posts have had the same number of viewers"
            steps.require_cache_hits(Random(f"ending {seed}"))
        except Exception as error:
            error.add_note(
                f"BOARD_SEED={seed} failed in step {len(run.steps)}. All steps are in {directory / 'steps.txt'}; the last:"
            )
            error.add_note("\n".join(run.steps[-PRINTED_STEPS:]))
            raise
        finally:
            run.streams.close()
            run.connections.close()
            (directory / "steps.txt").write_text("\n".join(run.steps))
            print(run.summary())


def environment_with(bug: str, directory: Path) -> Path:
    """Make a virtual environment that uses this one's packages, and runs `bug` whenever its Python starts.

    `./board` passes no PYTHONPATH on, so a sitecustomize would not reach the services.
    """
    prefix, packages = Path(sys.prefix), Path(sysconfig.get_path("purelib"))
    shutil.copytree(prefix / "bin", directory / "bin", copy_function=os.symlink)
    for file in (prefix / "pyvenv.cfg", *prefix.glob(".board-installed*")):
        shutil.copy(file, directory)
    (own_packages := directory / packages.relative_to(prefix)).mkdir(parents=True)
    (own_packages / "planted.pth").write_text(f"import site; site.addsitedir({str(packages)!r}); {bug}\n")
    return directory


@pytest.mark.timeout(900)
def test_every_route_agrees_with_the_model_in_a_short_run(tmp_path: Path) -> None:
    with club(tmp_path, seed=0, races=False, cache_once_in=SHORT_RUN_CACHE_KINDS) as steps:
        obsolete = {route.partition("?")[0] for route in routes.CHECKED} - steps.run.served_routes
        assert not obsolete, "remove these routes from tests/model/routes.py"
        take_random_steps(steps, SHORT_RUN_KINDS, SHORT_STEPS, seed=0)


@pytest.mark.soak
@pytest.mark.timeout(0)  # Every wait has its own timeout, and the number of steps has no limit.
def test_the_board_agrees_with_the_model_in_a_long_run(tmp_path: Path) -> None:
    seed = int(os.environ.get("BOARD_SEED") or 0)
    with club(tmp_path, seed, races=True) as steps:
        take_random_steps(steps, STEPS.keys(), LONG_STEPS, seed)


@pytest.mark.soak
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("is_in_web", "message"),
    # Every text of a run has a marker that begins with "zq".
    [(False, r"shows \['zq|the model forbids this"), (True, r"the stream /live shows \['\d")],
    ids=["in a response", "in a stream"],
)
def test_a_planted_leak_is_found_and_reported_with_the_seed(tmp_path: Path, is_in_web: bool, message: str) -> None:
    environment = {"BOARD_VENV": str(environment_with(PLANTED_LEAK.format(is_in_web=is_in_web), tmp_path / "venv"))}
    leak = pytest.raises(AssertionError, match=message)
    with leak as failure, club(tmp_path, seed=0, races=False, cache_once_in=set(), environment=environment) as steps:
        take_random_steps(steps, SHORT_RUN_KINDS, SHORT_STEPS, seed=0)
    assert "BOARD_SEED=0 failed in step" in failure.value.__notes__[0]
    print(failure.value)


@pytest.mark.soak
@pytest.mark.timeout(900)
def test_viewers_that_are_lost_while_a_page_is_open_are_found(tmp_path: Path) -> None:
    environment = {"BOARD_VENV": str(environment_with(PLANTED_VIEWERS_BUG, tmp_path / "venv"))}
    log_guard.expect("web", "WRONGTYPE Operation against a key", traceback=True)
    difference = pytest.raises(AssertionError, match=r"/v1/popular\?period=7d gives .* and the model .*'viewer_count': [1-9]")
    with difference as failure, club(tmp_path, seed=0, races=False, cache_once_in=set(), environment=environment):
        pass  # The club's first posts are viewed.
    print(failure.value)


@pytest.mark.full
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", soak_after(1, PLANTED_CACHE_BUGS))
def test_a_planted_fault_of_the_cache_is_found(tmp_path: Path, name: str) -> None:
    (bug, kind), pick = PLANTED_CACHE_BUGS[name], Random(0)
    environment = {"BOARD_VENV": str(environment_with(bug, tmp_path / "venv"))}
    difference = pytest.raises(AssertionError, match="the cache differs")
    with difference as failure, club(tmp_path, seed=0, races=False, environment=environment) as steps:
        for _ in range(PLANTED_CACHE_STEPS_MAX):
            steps.take(kind, pick)
    print(failure.value, failure.value.__notes__[0])
