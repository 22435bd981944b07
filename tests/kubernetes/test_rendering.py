"""The chart as Helm lints and renders it. Nothing is installed."""

import base64
import re
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml
from board_cli import __version__
from board_cli.services import ROOT, SERVICES
from cryptography.hazmat.primitives.serialization import load_pem_private_key, load_pem_public_key
from kubernetes.release import CHART, COMPONENT, run

EXTERNAL = f"--values={Path(__file__).with_name('testdata') / 'external-values.yaml'}"
OPTIONAL = (
    "--set=ingress.enabled=true,ingress.tlsSecret=tls,publicUrl=https://board.example.org,proxies={10.0.0.0/8},"
    "networkPolicy.enabled=true,services.web.autoscaling.maxReplicas=6,services.search.workerAutoscaling.maxReplicas=3"
)


@cache
def objects(*options: str) -> dict[str, Any]:
    """Return the rendered objects by kind and name, such as `Service/web`."""
    found = yaml.load_all(run("helm", "template", "board", CHART, *options), getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    return {f"{one['kind']}/{one['metadata']['name'].removeprefix('board-')}": one for one in found if one}


def pods(*options: str) -> dict[str, Any]:
    """Return the spec of each kind of pod, by component."""
    found = {}
    for one in objects(*options).values():
        template = one
        for field in ("jobTemplate", "template"):
            template = template.get("spec", {}).get(field, template)
        if "containers" in template.get("spec", {}):
            found[template["metadata"]["labels"][COMPONENT]] = template["spec"]
    return found


def variables(pod: Any) -> dict[str, Any]:
    return {one["name"]: one.get("value", one.get("valueFrom")) for one in pod["containers"][0]["env"]}


@pytest.mark.parametrize("options", [(), (EXTERNAL, OPTIONAL), ("--set=restoring=true",)], ids=["default", "large", "restoring"])
def test_the_chart_passes_lint(options: tuple[str, ...]) -> None:
    run("helm", "lint", "--strict", CHART, *options)


def test_the_chart_has_the_version_and_the_services_of_the_board() -> None:
    chart, values = (yaml.safe_load((CHART / name).read_text()) for name in ("Chart.yaml", "values.yaml"))
    assert chart["version"] == chart["appVersion"] == __version__
    listed = {name: (one.get("database", False), one.get("jobs", False)) for name, one in values["services"].items()}
    assert listed == {name: (one.database, one.jobs) for name, one in SERVICES.items()}, "update `services` in values.yaml"


def test_the_images_are_those_of_compose_and_ours_are_pulled_only_from_a_named_registry() -> None:
    built = re.findall(r"image: (board/\S+)", (ROOT / "docker-compose.yml").read_text())
    used = {(one["image"], one.get("imagePullPolicy")) for pod in pods().values() for one in pod["containers"]}
    assert used - {(f"{name}:latest", "Never") for name in built} == {("postgres:17", None)}
    (web,) = pods("--set=image.repository=example.org/club")["web"]["containers"]
    assert (web["image"], web["imagePullPolicy"]) == ("example.org/club/web:latest", "IfNotPresent")


def test_every_container_is_restricted_and_every_server_has_probes() -> None:
    assert {"web", "broker", "postgresql", "valkey", "setup", "purge", "backup", "test"} <= pods().keys()
    for name, pod in pods().items():
        assert pod["securityContext"]["runAsNonRoot"] and not pod["automountServiceAccountToken"], name
        for one in (*pod.get("initContainers", ()), *pod["containers"]):
            assert one["securityContext"]["readOnlyRootFilesystem"], name
            assert one["resources"]["requests"].keys() == {"cpu", "memory"}, name
            assert "ports" not in one or {"startupProbe", "readinessProbe", "livenessProbe"} <= one.keys(), name


def test_the_generated_keys_are_a_pair() -> None:
    keys = {name: base64.b64decode(value) for name, value in objects()["Secret/keys"]["data"].items()}
    assert load_pem_private_key(keys["private.pem"], None).public_key() == load_pem_public_key(keys["public.pem"])


@pytest.mark.parametrize("name", SERVICES)
def test_a_service_gets_only_its_own_secrets(name: str) -> None:
    pod, service = pods()[name], SERVICES[name]
    passwords = {one["secretKeyRef"]["key"] for one in variables(pod).values() if isinstance(one, dict)}
    assert passwords == ({"valkey", name} if service.database else {"valkey"})
    assert ("private.pem" in str(pod)) == service.keys


def test_scaling_restarts_no_pod() -> None:
    scaled = pods("--set=kafka.replicas=5,services.web.replicas=3,services.search.workers=2")
    assert {name for name, pod in pods().items() if pod != scaled[name]} == {"setup", "before-upgrade", "after-upgrade"}


def test_external_stores_replace_those_of_the_chart_and_free_web_from_one_node() -> None:
    assert not [name for name in objects(EXTERNAL) if re.search("broker|postgresql|valkey", name)]
    assert not re.search("board-(broker|postgresql|valkey)", str(pods(EXTERNAL)))
    assert "affinity" in pods()["web"] and "affinity" not in pods(EXTERNAL)["web"]
    assert variables(pods(EXTERNAL)["backup"])["BOARD_UPLOADS"] == "s3://uploads/board"


def test_variables_keep_their_values_and_those_of_a_service_win() -> None:
    found = pods('--set-json=env={"A": 20000000, "B": 0, "C": "x, y"}', "--set=services.article.env.A=0")
    assert [variables(found["comment"])[name] for name in "ABC"] == ["20000000", "0", "x, y"]
    assert variables(found["article"])["A"] == "0"


def test_an_autoscaler_owns_the_number_of_replicas() -> None:
    assert objects()["Deployment/web"]["spec"]["replicas"] == 2
    for name in ("web", "search-worker"):
        assert "replicas" not in objects(OPTIONAL)[f"Deployment/{name}"]["spec"]
        assert {f"HorizontalPodAutoscaler/{name}", f"PodDisruptionBudget/{name}"} <= objects(OPTIONAL).keys()


def test_the_ingress_publishes_the_same_paths_of_web_as_the_caddyfile() -> None:
    (rule,) = objects(OPTIONAL)["Ingress/web"]["spec"]["rules"]
    backends = {one["path"]: one["backend"]["service"]["name"] for one in rule["http"]["paths"]}
    (published,) = re.findall(r"not path (/v1/accounts.*)", (ROOT / "docs/Caddyfile").read_text())
    assert rule["host"] == "board.example.org"
    assert backends == {
        **{path.removesuffix("/*"): "board-web" for path in ("/", *published.split())},
        **dict.fromkeys(("/v1", "/livez", "/readyz"), "board-unpublished"),
    }


def test_the_network_policy_opens_only_http_to_others() -> None:
    own, *others = objects(OPTIONAL)["NetworkPolicy/network"]["spec"]["ingress"]
    assert own["from"][0]["podSelector"]["matchLabels"]["app.kubernetes.io/instance"] == "board"
    assert others == [{"ports": [{"port": 8000}]}]


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ("kafka.replicas=2", "kafka.replicas"),
        ("services.web.replica=3", "replica.? (is )?not allowed"),
        ("uploads.s3.url=bucket", "uploads.s3.url"),
        ("ingress.enabled=true", "needs publicUrl"),
        ("kafka.external.existingSecret=kafka", "needs kafka.external.bootstrapServers"),
        ("services.web.autoscaling.maxReplicas=40", "407 connections: raise postgresql.maxConnections"),
    ],
)
def test_bad_values_are_refused(value: str, message: str) -> None:
    with pytest.raises(AssertionError, match=f"(?s)Error: .*{message}"):
        objects(f"--set={value}")
