"""A release of the chart in a namespace of its own, and the programs with which an operator manages it."""

import json
import shlex
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from board_cli.services import ROOT
from waiting import wait_until

CHART = ROOT / "deploy/helm/board"
TIMEOUT_SECONDS = 900
TIMEOUT = f"--timeout={TIMEOUT_SECONDS}s"
COMPONENT = "app.kubernetes.io/component"


def run(*command: object, given: bytes = b"") -> str:
    """Return the output of a program, which must succeed."""
    words = list(map(str, command))
    done = subprocess.run(words, input=given, capture_output=True, timeout=2 * TIMEOUT_SECONDS, check=False)
    assert done.returncode == 0, f"{shlex.join(words)}:\n{done.stdout.decode()}{done.stderr.decode()}"
    return done.stdout.decode()


@dataclass(frozen=True)
class Release:
    """The release `board`."""

    kubeconfig: str
    namespace: str

    @property
    def options(self) -> tuple[str, str]:
        return f"--kubeconfig={self.kubeconfig}", f"--namespace={self.namespace}"

    def kubectl(self, *arguments: object, given: bytes = b"") -> str:
        return run("kubectl", *self.options, *arguments, given=given)

    def helm(self, *arguments: object) -> str:
        return run("helm", *self.options, *arguments, TIMEOUT)

    def upgrade(self, *values: str) -> None:
        self.helm("upgrade", "board", CHART, "--reuse-values", "--wait", *(f"--set={setting}" for setting in values))

    def inside(self, *command: object, given: bytes = b"") -> str:
        """Run a command in the commands' pod."""
        return self.kubectl("exec", "--stdin", self.pods("commands")[0], "--", *command, given=given)

    def get(self, *arguments: str) -> Any:
        return json.loads(self.kubectl("get", *arguments, "--output=json"))

    def pods(self, component: str) -> list[str]:
        """Return the names of a component's pods that are not terminating."""
        found = [pod["metadata"] for pod in self.get("pods", f"--selector={COMPONENT}={component}")["items"]]
        return [metadata["name"] for metadata in found if "deletionTimestamp" not in metadata]

    def wait_until_ready(self, component: str, count: int) -> None:
        wait_until(lambda: len(self.pods(component)) == count, f"{count} pods of {component}")
        self.kubectl("wait", "--for=condition=Ready", "pod", *self.pods(component), TIMEOUT)

    def wait_for(self, manifests: Iterable[Any]) -> None:
        """Wait until the Jobs among these objects have succeeded, and the pods of the others are replaced and ready."""
        for manifest in manifests:
            kind, name = manifest["kind"], manifest["metadata"]["name"]
            if kind == "Job":
                self.wait_for_job(name)
            elif kind in ("Deployment", "StatefulSet") and "updateStrategy" not in manifest["spec"]:
                self.kubectl("rollout", "status", kind, name, TIMEOUT)

    def wait_for_job(self, name: str) -> str:
        """Wait until a Job has succeeded, and return its log."""
        self.kubectl("wait", "--for=jsonpath={.status.conditions[0].status}=True", f"job/{name}", TIMEOUT)
        log = self.kubectl("logs", f"--selector=job-name={name}", "--tail=-1", "--ignore-errors")
        assert self.get("job", name)["status"].get("succeeded"), log
        return log

    def run_cron_job(self, name: str) -> str:
        """Start a Job from a CronJob now, and return its log once it has succeeded."""
        self.kubectl("create", "job", name, f"--from=cronjob/board-{name}")
        log = self.wait_for_job(name)
        assert "failed" not in self.get("job", name)["status"], log
        self.kubectl("delete", "job", name)
        return log

    def verify(self) -> None:
        print(self.inside("board", "verify", "--timeout", TIMEOUT_SECONDS))
