"""Helpers that render the Helm chart with `helm template` and return its Kubernetes objects."""

from functools import cache
from pathlib import Path
from typing import Any

import yaml
from kubernetes.release import CHART, COMPONENT, run

EXTERNAL = f"--values={Path(__file__).with_name('testdata') / 'external-values.yaml'}"


def render(chart: Path, *options: str) -> dict[str, Any]:
    """Return the rendered objects by kind and name, such as `Service/web`."""
    found = yaml.load_all(run("helm", "template", "board", chart, *options), getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    return {f"{item['kind']}/{item['metadata']['name'].removeprefix('board-')}": item for item in found if item}


@cache
def objects(*options: str) -> dict[str, Any]:
    """Return what `helm template` renders from the chart."""
    return render(CHART, *options)


def pod_templates(manifests: dict[str, Any]) -> dict[str, Any]:
    """Return the metadata and the spec of each kind of pod, by component."""
    found = {}
    for template in manifests.values():
        for field in ("jobTemplate", "template"):
            template = template.get("spec", {}).get(field, template)  # noqa: PLW2901 - it descends to the pod
        if "containers" in template.get("spec", {}):
            found[template["metadata"]["labels"][COMPONENT]] = template
    return found


def pods(*options: str) -> dict[str, Any]:
    """Return the spec of each kind of pod, by component."""
    return {component: template["spec"] for component, template in pod_templates(objects(*options)).items()}


def containers(pod: Any) -> list[Any]:
    return [*pod.get("initContainers", ()), *pod["containers"]]


def variables(pod: Any) -> dict[str, Any]:
    return {entry["name"]: entry.get("value", entry.get("valueFrom")) for entry in pod["containers"][0]["env"]}
