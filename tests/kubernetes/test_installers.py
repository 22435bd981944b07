"""What Helm, Argo CD and kubectl each need of the rendered chart. test_installing.py tries them in a cluster.

With Helm, the chart generates its Secrets in templates and keeps them through `lookup`. Argo CD and kubectl use the output of
`helm template`, which cannot look anything up, so there a Job creates the Secrets. Argo CD applies objects in "waves", each of
which must be healthy before the next.

`objects(*options)` renders the chart with `helm template` and returns the objects by "Kind/name". `pods` returns the pod specs by
component, and `variables` a pod's environment. `EXTERNAL` selects values in which Kafka, PostgreSQL and Valkey (the stores) run
outside the chart.
"""

import base64
import json
import runpy
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from board_cli import __version__
from cryptography.hazmat.primitives.serialization import load_pem_private_key, load_pem_public_key
from kubernetes import argo_cd
from kubernetes.release import CHART, COMPONENT
from kubernetes.rendered import EXTERNAL, containers, objects, pod_templates, pods, render, variables

OWN_SECRETS = "--set=keys.existingSecret=keys,passwords.existingSecret=passwords"
PARENT = "{apiVersion: v2, name: parent, version: 1.0.0, dependencies: [{name: board, version: '*', condition: board.enabled}]}"


@pytest.fixture
def parent(tmp_path: Path) -> Path:
    """A chart that has ours as a conditional dependency."""
    shutil.copytree(CHART, tmp_path / "charts/board")
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text(PARENT)
    return tmp_path


def as_helm_installs(parent: Path, secrets: dict[str, Any], *options: str) -> dict[str, Any]:
    """Render with the data of these Secrets in the cluster. The parent's template replaces the chart's `lookup`."""
    items = [{"metadata": {"name": f"board-{name}"}, "data": data} for name, data in secrets.items()]
    listing = json.dumps({"items": items}, indent=1)
    (parent / "templates/_cluster.tpl").write_text('{{ define "board.listSecrets" }}' + listing + "{{ end }}")
    return render(parent, *options)


def secrets_of(manifests: dict[str, Any]) -> dict[str, Any]:
    return {name: dict(manifests[f"Secret/{name}"]["data"]) for name in ("keys", "passwords")}


def changed_pods(before: dict[str, Any], after: dict[str, Any]) -> set[str]:
    """Return the components whose pod template differs, so that their pods would be replaced."""
    return {component for component, template in pod_templates(before).items() if template != pod_templates(after)[component]}


def needs(pod: Any) -> Iterator[str]:
    """Yield the objects without which a pod does not start."""
    if "serviceAccountName" in pod:
        yield f"ServiceAccount/{pod['serviceAccountName']}"
    for volume in pod["volumes"]:
        if "secret" in volume:
            yield f"Secret/{volume['secret']['secretName']}"
        if "persistentVolumeClaim" in volume:
            yield f"PersistentVolumeClaim/{volume['persistentVolumeClaim']['claimName']}"
    for container in containers(pod):
        yield from (f"Secret/{source['secretRef']['name']}" for source in container.get("envFrom", ()))
        sources = [entry["valueFrom"] for entry in container.get("env", ()) if "valueFrom" in entry]
        yield from (f"Secret/{source['secretKeyRef']['name']}" for source in sources)


def test_a_parent_chart_can_switch_the_board_on_and_off(parent: Path) -> None:
    assert "Deployment/web" in render(parent, "--set=board.enabled=true")
    assert not render(parent, "--set=board.enabled=false")


def test_helm_generates_the_secrets_once_and_gives_no_pod_access_to_the_api(parent: Path) -> None:
    first = as_helm_installs(parent, {})
    second = as_helm_installs(parent, secrets_of(first), "--is-upgrade")
    assert secrets_of(first) == secrets_of(second) and not changed_pods(first, second)
    assert not any(template["spec"]["automountServiceAccountToken"] for template in pod_templates(first).values())
    assert not [name for name in first if name.startswith("Role")]
    assert {"Pod/test", "Job/before-upgrade", "Job/after-upgrade"} <= first.keys()
    keys = {name: base64.b64decode(value) for name, value in secrets_of(first)["keys"].items()}
    assert load_pem_private_key(keys["private.pem"], None).public_key() == load_pem_public_key(keys["public.pem"])


def test_helm_refuses_a_rolling_upgrade_that_skips_a_release(parent: Path) -> None:
    def upgrade_from(version: str) -> dict[str, Any]:
        (parent / "templates/_running.tpl").write_text('{{ define "board.runningVersion" }}' + version + "{{ end }}")
        return render(parent, "--is-upgrade")

    assert "Deployment/web" in upgrade_from(__version__)
    with pytest.raises(AssertionError, match=r"the pods of 1\.3\.0 cannot run beside the new ones.*delete deployment"):
        upgrade_from("1.3.0")


def test_a_regenerated_password_replaces_the_clients_and_reaches_the_running_stores(parent: Path) -> None:
    first = as_helm_installs(parent, {})
    second = as_helm_installs(parent, {"keys": secrets_of(first)["keys"]})
    kept = pod_templates(first).keys() - changed_pods(first, second)
    assert kept == {"broker", "postgresql", "valkey", "before-upgrade"}
    # The stores keep running. Each mounts its password as a file, which its readiness probe uses.
    for store, user in {"postgresql": "postgres", "valkey": "valkey"}.items():
        pod = pods()[store]
        (secret,) = (volume["secret"] for volume in pod["volumes"] if "secret" in volume)
        assert secret == {"secretName": "board-passwords", "items": [{"key": user, "path": user}]}
        assert f"/password/{user}" in pod["containers"][0]["readinessProbe"]["exec"]["command"][-1]


def test_helm_checks_an_external_valkey_before_an_upgrade(parent: Path) -> None:
    found = pod_templates(as_helm_installs(parent, {}, "--set=board.valkey.external.existingSecret=valkey"))
    assert variables(found["before-upgrade"]["spec"])["VALKEY_URL"] == {"secretKeyRef": {"name": "valkey", "key": "url"}}
    assert "Secret/board-passwords" not in set(needs(found["before-upgrade"]["spec"]))


def test_the_step_before_an_upgrade_runs_with_only_the_variables_of_its_pod(tmp_path: Path) -> None:
    pod = pods(EXTERNAL)["before-upgrade"]
    _, *arguments = pod["containers"][0]["command"]
    env = variables(pod) | {"BOARD_DATA": str(tmp_path), "KAFKA_BOOTSTRAP_SERVERS": "127.0.0.1:1"}
    subprocess.run([sys.executable, *arguments], env=env, timeout=60, check=True)


@pytest.mark.parametrize("tag", ["", "latest"])
def test_a_new_version_of_the_chart_replaces_every_pod_that_runs_our_code(parent: Path, tag: str) -> None:
    before = render(parent, f"--set=board.image.tag={tag}")
    manifest = parent / "charts/board/Chart.yaml"
    manifest.write_text(manifest.read_text().replace("appVersion: ", "appVersion: 9"))
    kept = pod_templates(before).keys() - changed_pods(before, render(parent, f"--set=board.image.tag={tag}"))
    # Valkey's image has our version as its tag, unless a tag is given.
    assert kept == ({"postgresql", "valkey"} if tag else {"postgresql"})


def test_helm_template_renders_the_same_twice_and_nothing_that_kubectl_must_not_start() -> None:
    assert render(CHART) == objects()
    assert not [name for name in objects() if name.startswith(("Secret/", "Pod/"))]


@pytest.mark.parametrize("change", ["image.tag=new", "podAnnotations.rolled=once", "kafka.replicas=4"])
def test_a_job_that_changes_gets_a_new_name(change: str) -> None:
    """A Job's pod template is immutable, so a changed Job can be applied only under a new name."""
    before, after = ({name for name in found if name.startswith("Job/")} for found in (objects(), objects(f"--set={change}")))
    assert len(before) == len(after) == 4 and not before & after


def test_the_names_of_jobs_fit_a_label_with_the_longest_name_of_a_release() -> None:
    longest = max(len(name.removeprefix("Job/")) for name in objects() if name.startswith("Job/"))
    assert 40 + len("-") + longest <= 63  # The chart allows release names of 40 characters, and a label holds 63.


@pytest.mark.parametrize(
    "options",
    [(), (EXTERNAL, OWN_SECRETS, "--set=serviceAccount.name=cloud"), ("--set=restoring=true",)],
    ids=["default", "external", "restoring"],
)
def test_no_wave_of_argo_cd_waits_for_a_later_one(options: tuple[str, ...]) -> None:
    present: set[str] = set()
    for wave in argo_cd.waves(objects(*options).values()):
        added = {f"{manifest['kind']}/{manifest['metadata']['name']}" for manifest in wave}
        templates = pod_templates(dict(enumerate(wave)))
        needed = {name for template in templates.values() for name in needs(template["spec"])}
        present |= added | ({"Secret/board-keys", "Secret/board-passwords"} if "secrets" in templates else set())
        if "commands" in templates:
            # A parent chart or another controller may create the operator's own objects as late as this default wave.
            present |= {name for name in needed if "/board-" not in name}
        assert needed <= present
        # A storage class may bind a claim only when a pod mounts it.
        assert {name for name in added if name.startswith("PersistentVolumeClaim/")} <= needed


def test_argo_cd_empties_brokers_before_it_stops_them_and_migrates_while_new_pods_wait() -> None:
    waves = [{manifest["metadata"]["labels"][COMPONENT] for manifest in wave} for wave in argo_cd.waves(objects().values())]
    assert waves[0] == {"secrets", "data", "before-upgrade"} and waves[2:] == [{"after-upgrade"}]
    assert {"setup", "broker", "postgresql", "web"} <= waves[1]


def test_only_the_job_that_generates_secrets_may_use_the_api_and_only_for_them() -> None:
    assert [name for name, pod in pods().items() if pod["automountServiceAccountToken"]] == ["secrets"]
    rules = objects("--set=keys.existingSecret=keys")["Role/secrets"]["rules"]
    assert [(rule["verbs"], rule.get("resourceNames")) for rule in rules] == [
        (["create"], None),
        (["get", "patch"], ["board-passwords"]),
    ]
    assert not [name for name in objects(OWN_SECRETS) if "secrets" in name]


def test_secrets_job_adds_missing_values_and_replaces_none(monkeypatch: pytest.MonkeyPatch) -> None:
    complete = runpy.run_path(str(CHART / "files/create_secrets.py"))["complete"]

    def writes_after(status: int, secret: object) -> list[object]:
        """Return the writes that `complete` sends to a fake Kubernetes API, whose GET answers with this status and Secret."""
        writes: list[object] = []

        def call(method: str, path: str, body: Any = None) -> tuple[int, str]:
            if method == "GET":
                return status, json.dumps(secret)
            writes.append((method, body["data"]))
            return 200, ""

        monkeypatch.setitem(complete.__globals__, "call", call)
        complete({"namespace": "club", "name": "board-passwords"}, {"web": b"a", "search": b"b"})
        return writes

    assert writes_after(404, {}) == [("POST", {"web": "YQ==", "search": "Yg=="})]  # "a" and "b" in base64.
    assert writes_after(200, {"metadata": {"resourceVersion": "1"}, "data": {"web": "b2xk"}}) == [("PATCH", {"search": "Yg=="})]
    with pytest.raises(SystemExit, match="board-passwords was not written: status 403"):
        writes_after(403, {})
