"""Part of `./board bench pages`: measures the CPU time of a seeded, idle board under Docker Compose.

It is that of all containers, including their health checks, and excludes the engine's own processes.
"""

import time

import docker
from compose.conftest import Project

from bench.board.pages_whole import IDLE_SECONDS, ROUNDS_MAX, SETTLE_SECONDS
from bench.harness.requirements import require_docker
from bench.report.table import Figures

IDLE = "CPU of the idle board under Compose, % of a core"
BOUNDS = {IDLE: 4}


def measure_alone(rounds: int) -> list[Figures]:
    require_docker("compose", "version")
    project = Project()
    try:
        project.run("up", "--build", "--wait", "--quiet-pull")
        project.board("seed")
        time.sleep(SETTLE_SECONDS)
        containers = docker.from_env().containers.list(filters={"label": f"com.docker.compose.project={project.name}"})

        def cpu_seconds() -> float:
            samples = [container.stats(stream=False, one_shot=True) for container in containers]
            return sum(sample["cpu_stats"]["cpu_usage"]["total_usage"] for sample in samples) / 1e9

        found = []
        for _ in range(min(rounds, ROUNDS_MAX)):
            began, before = time.monotonic(), cpu_seconds()
            time.sleep(IDLE_SECONDS)
            seconds = time.monotonic() - began
            found.append({IDLE: (cpu_seconds() - before) / seconds * 100})
        return found
    finally:
        project.run("down", "--volumes", "--timeout", "15")
