"""Helm, and for the soak tier a cluster with our images. The tests never use the developer's current kubectl context.

BOARD_TEST_KUBECONFIG names the cluster. BOARD_TEST_LOAD_IMAGES is the command that copies images from Docker to its nodes, such
as `kind load docker-image`.
"""

import os
import secrets
import shlex
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from board_cli import __version__
from board_cli.services import ROOT, SERVICES
from kubernetes.release import TIMEOUT, Release, run
from ordering import run_last_in_file
from peers.fixtures import jars  # noqa: F401 - a fixture

IMAGES = [f"board/{name}" for name in (*SERVICES, "broker", "valkey")]


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    run_last_in_file(items, "test_a_site_for_members_shows_a_guest_nothing")


@pytest.fixture(scope="session", autouse=True)
def helm() -> None:
    if shutil.which("helm") is None:
        pytest.skip("Helm: the program helm is not on the PATH")


@pytest.fixture(scope="session")
def load_images() -> Callable[..., object]:
    if not (os.environ.get("BOARD_TEST_KUBECONFIG") and os.environ.get("BOARD_TEST_LOAD_IMAGES")):
        pytest.skip("no Kubernetes: set BOARD_TEST_KUBECONFIG and BOARD_TEST_LOAD_IMAGES; see tests/README.md")
    return lambda *names: run(*shlex.split(os.environ["BOARD_TEST_LOAD_IMAGES"]), *names)


@pytest.fixture(scope="session")
def images(load_images: Callable[..., object]) -> None:
    run("docker", "compose", "--project-name", "kubernetes-test", "--file", ROOT / "docker-compose.yml", "build")
    # This pulls the image only if Docker lacks it.
    run("docker", "run", "--rm", "--entrypoint=true", "postgres:17")
    load_images("postgres:17", "board/valkey:kubernetes-test", *(f"{name}:{__version__}" for name in IMAGES))


@pytest.fixture(scope="module")
def empty_release(images: None) -> Iterator[Release]:
    with namespace() as release:
        yield release


@contextmanager
def namespace() -> Iterator[Release]:
    """A release that is not installed yet, in a namespace that is deleted afterwards."""
    release = Release(os.environ["BOARD_TEST_KUBECONFIG"], f"board-test-{secrets.token_hex(3)}")
    release.kubectl("create", "namespace", release.namespace)
    try:
        yield release
    finally:
        release.kubectl("delete", "namespace", release.namespace, TIMEOUT)
