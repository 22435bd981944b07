"""Pastes each drill's commands, as its page shows them under Compose, into a shell, and checks that they show what it claims.

Only the brokers run. BROKER_IMAGE and BOARD_SECURE are passed on, so they select the other kinds of cluster.
"""

from collections.abc import Iterator

import pytest
from board_lessons import tools
from board_lessons.drills import DRILLS
from expected_outages import expect_drill
from lesson_outputs import check_output
from waiting import wait_until

from .conftest import BROKERS, Project

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]
RECOVERY_SECONDS = 120


@pytest.fixture(scope="module")
def brokers(engine: None) -> Iterator[Project]:
    project = Project()
    try:
        project.run("build", "secrets", "board-scripts")  # The second builds the image of the brokers and the tools.
        project.run("up", "--wait", *BROKERS)
        yield project
    finally:
        project.run("down", "--volumes", "--timeout", "15")


def is_whole(project: Project) -> bool:
    """Whether all brokers run and all replicas are in sync."""
    if any(project.states()[name] != "running healthy" for name in BROKERS):
        return False
    tool = f"kafka-topics.sh --bootstrap-server {tools.ONLY_DOCKER.brokers} --describe --under-replicated-partitions"
    done = project.attempt("run", "--rm", "--no-TTY", "kafka", *tool.split())
    return done.returncode == 0 and not done.stdout.strip()


def test_every_block_shows_its_claim_and_leaves_the_cluster_whole(brokers: Project) -> None:
    """The blocks run in one test, in the lessons' order, because each finds the topics that the earlier ones have left."""
    expect_drill()
    for name, drill in DRILLS.items():
        check_output(name, brokers.paste(tools.commands(drill, tools.ONLY_DOCKER)))
        wait_until(lambda: is_whole(brokers), f"a whole cluster after {name}", RECOVERY_SECONDS)
