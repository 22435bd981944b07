"""Installs the chart and the images of the last release in a real cluster, and upgrades them under load as the manual says.

The chart's default is two replicas of web, so for a while both releases answer behind one Service. The load comes from the last
release's own `board load`, because the old pod for commands stays until its command has ended.
"""

import re
from collections.abc import Callable
from pathlib import Path

import pytest
from board_cli import __version__
from board_cli.services import ROOT
from kubernetes.conftest import IMAGES
from kubernetes.load import NO_ERROR, VISITOR, under_load
from kubernetes.release import CHART, Release, run
from peers.earlier import export
from prerequisites import needs_clone
from release_history import commit_of, last_release

pytestmark = [needs_clone, pytest.mark.soak, pytest.mark.timeout(3600)]
# Between releases, today's images have the version of the last one, so only the repository tells them apart.
RELEASED_REPOSITORY = "board-released"
READERS = 3


@pytest.fixture
def released_chart(load_images: Callable[..., object], tmp_path: Path) -> Path:
    """Build and load the last release's images, and return the directory of its chart."""
    released = last_release()
    export(commit_of(released.name), tmp_path)
    compose_file = tmp_path / "docker-compose.yml"
    for file in (compose_file, *tmp_path.glob("deploy/compose/*.yml")):
        file.write_text(file.read_text().replace("board${BOARD_NUMBER:-}/", f"{RELEASED_REPOSITORY}/"))
    run("docker", "compose", "--file", compose_file, "build")
    load_images(*(f"{RELEASED_REPOSITORY}/{image.removeprefix('board/')}:{released.version}" for image in IMAGES))
    return tmp_path / CHART.relative_to(ROOT)


def images_of_web(release: Release) -> list[str]:
    return [release.get("pod", pod)["spec"]["containers"][0]["image"] for pod in release.pods("web")]


def test_the_last_release_is_upgraded_without_a_failed_request(empty_release: Release, released_chart: Path) -> None:
    release = empty_release
    released_images = (f"--set=image.repository={RELEASED_REPOSITORY}", "--set=image.pullPolicy=Never")
    release.helm("install", "board", released_chart, "--wait", *released_images)
    release.inside("board", "seed")
    assert images_of_web(release) == [f"{RELEASED_REPOSITORY}/web:{last_release().version}"] * 2
    old_pods = release.pods("web")

    with under_load(release, readers=READERS) as reports:
        release.helm("upgrade", "board", CHART, "--reset-values", "--wait")
        release.kubectl("wait", "--for=delete", "pod", *old_pods, "--timeout=120s")

    assert images_of_web(release) == [f"board/web:{__version__}"] * 2
    assert NO_ERROR in reports[0]
    assert "the visitor had 0 failures" in reports[0]
    assert len(re.findall(r"a reader had 0 failures in [1-9]\d+ reads", reports[0])) == READERS
    assert "2 replicas cache a post" in release.inside("python3", "-c", VISITOR, "edit")
    assert "the board works" in release.helm("test", "board", "--logs")
