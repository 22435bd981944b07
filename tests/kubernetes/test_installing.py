"""Installs the Helm chart in a real cluster with Helm, as Argo CD does, and with kubectl. Each way applies the same values twice,
and then a new image.

A `Release` is the installation in a namespace of its own, and `inside` runs a command in the chart's pod for operator commands.
The fixture `images` builds our images, and `load_images` copies images to the cluster's nodes.
"""

import base64
import json
import secrets
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import yaml
from board_cli import __version__
from board_cli.services import ROOT
from kubernetes import argo_cd
from kubernetes.conftest import IMAGES, namespace
from kubernetes.release import CHART, TIMEOUT, Release, run
from peers.earlier import export
from prerequisites import needs_clone
from waiting import wait_until

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3600)]
SMALL = "--set=services.web.replicas=1"
NEW_TAG = "test-upgrade"
OLDER_RELEASE = "0c6841d5"  # The commit of 0.12.0.


@pytest.fixture(scope="module")
def new_images(images: None, load_images: Callable[..., object]) -> None:
    for name in IMAGES:
        run("docker", "tag", f"{name}:{__version__}", f"{name}:{NEW_TAG}")
    load_images(*(f"{name}:{NEW_TAG}" for name in IMAGES))


@pytest.fixture
def release(new_images: None) -> Iterator[Release]:
    with namespace() as release:
        release.kubectl("label", "namespace", release.namespace, "pod-security.kubernetes.io/enforce=restricted")
        yield release


def render(release: Release, *options: str) -> str:
    return run("helm", "template", "board", CHART, f"--namespace={release.namespace}", SMALL, *options)


def parse(text: str) -> list[object]:
    return list(filter(None, yaml.safe_load_all(text)))


def with_helm(release: Release, *options: str) -> None:
    release.helm("upgrade", "--install", "board", CHART, "--wait", "--wait-for-jobs", SMALL, *options)


def with_argo_cd(release: Release, *options: str) -> None:
    argo_cd.sync(release, parse(render(release, *options)))


def with_kubectl(release: Release, *options: str) -> None:
    text = render(release, *options)
    release.kubectl("apply", "--server-side", "--filename=-", given=text.encode())
    release.wait_for(parse(text))


def generated_secrets(release: Release) -> list[dict[str, str]]:
    return [secret["data"] for secret in release.get("secret", "board-keys", "board-passwords")["items"]]


def running_pods(release: Release) -> dict[str, str]:
    """Return the image of each pod that is neither a Job's nor ending, by the pod's uid."""
    return {
        pod["metadata"]["uid"]: pod["spec"]["containers"][0]["image"]
        for pod in release.get("pods")["items"]
        if pod["spec"]["restartPolicy"] == "Always" and "deletionTimestamp" not in pod["metadata"]
    }


def check_that_the_board_works(release: Release) -> None:
    assert "the board works" in release.inside("python3", "-m", "board_cli.kubernetes", "test")


@pytest.mark.parametrize("apply", [with_kubectl, with_argo_cd, with_helm], ids=["kubectl", "argo-cd", "helm"])
def test_the_same_values_change_nothing_and_a_new_image_keeps_the_secrets(release: Release, apply: Callable[..., None]) -> None:
    apply(release)
    check_that_the_board_works(release)
    first_secrets, first_pods = generated_secrets(release), running_pods(release)
    assert f"board/web:{__version__}" in first_pods.values()

    apply(release)
    assert running_pods(release) == first_pods

    apply(release, f"--set=image.tag={NEW_TAG}")
    kept = {image for image in running_pods(release).values() if not image.endswith(NEW_TAG)}
    assert kept == {"postgres:17", f"board/valkey:{__version__}"}
    assert generated_secrets(release) == first_secrets
    check_that_the_board_works(release)


@needs_clone
def test_an_older_chart_stops_for_its_upgrade_and_follows_new_passwords(release: Release, tmp_path: Path) -> None:
    export(f"{OLDER_RELEASE}:{CHART.relative_to(ROOT)}", tmp_path)
    release.helm("install", "board", tmp_path, "--wait", SMALL)
    release.inside("board", "seed", "--small")
    first_secrets = generated_secrets(release)

    with pytest.raises(AssertionError, match="cannot run beside the new ones"):
        with_helm(release)

    # These are the steps of docs/kubernetes.md.
    of_board = "--selector=app.kubernetes.io/instance=board"
    release.kubectl("delete", "deployment,statefulset,cronjob", of_board, "--cascade=foreground", TIMEOUT)
    assert not running_pods(release)
    with_helm(release)
    assert generated_secrets(release) == first_secrets
    assert "compared 30 articles" in release.inside("board", "verify")
    assert "the board works" in release.helm("test", "board", "--logs")

    # Change all passwords. Both stores must follow without a restart.
    stores = release.get("pods", "board-valkey-0", "board-postgresql-0")["items"]
    changed = {user: base64.b64encode(secrets.token_hex(16).encode()).decode() for user in first_secrets[1]}
    release.kubectl("patch", "secret", "board-passwords", "--patch", json.dumps({"data": changed}))
    with_helm(release)
    login = ("exec", "board-valkey-0", "--", "valkey-cli", "auth", base64.b64decode(changed["valkey"]).decode())
    wait_until(lambda: release.kubectl(*login).strip() == "OK", "Valkey to accept the new password", 300)
    check_that_the_board_works(release)
    assert generated_secrets(release)[1] == changed
    assert {pod["metadata"]["uid"] for pod in stores} <= running_pods(release).keys()

    # Grow a volume as docs/kubernetes.md says, except for patching the claim, which depends on the storage class.
    release.kubectl("delete", "statefulset", "board-postgresql", "--cascade=orphan", TIMEOUT)
    with_helm(release, "--set=postgresql.storage.size=20Gi")
    assert {pod["metadata"]["uid"] for pod in stores} <= running_pods(release).keys()
