"""Part of `./board bench pages`: measures the memory and CPU time of a seeded, idle board under Docker Compose.

They are those of all containers, including their health checks, and exclude the engine's own processes.
"""

import time
from typing import Any

import docker
from compose.conftest import Project

from bench.board.pages_whole import IDLE_SECONDS, ROUNDS_MAX, SETTLE_SECONDS
from bench.harness.requirements import require_docker
from bench.report.table import Figures

IDLE = "CPU of the idle board under Compose, % of a core"
MEMORY = "memory of the seeded board under Compose, MB"
BOUNDS = {IDLE: 4}


def memory_mb(sample: dict[str, Any]) -> float:
    """Return a container's memory as `docker stats` counts it, which is without the inactive page cache."""
    memory = sample["memory_stats"]
    counters = memory["stats"]
    # The first name is that of cgroup v1, and the second that of v2.
    inactive_bytes = counters.get("total_inactive_file", counters["inactive_file"])
    return (memory["usage"] - inactive_bytes) / 1e6


def measure_alone(rounds: int) -> list[Figures]:
    require_docker("compose", "version")
    project = Project()
    try:
        project.run("up", "--build", "--wait", "--quiet-pull")
        project.board("seed")
        time.sleep(SETTLE_SECONDS)
        containers = docker.from_env().containers.list(filters={"label": f"com.docker.compose.project={project.name}"})

        def samples() -> list[dict[str, Any]]:
            return [container.stats(stream=False, one_shot=True) for container in containers]

        def cpu_seconds() -> float:
            return sum(sample["cpu_stats"]["cpu_usage"]["total_usage"] for sample in samples()) / 1e9

        found = [{MEMORY: sum(map(memory_mb, samples()))}]
        for _ in range(min(rounds, ROUNDS_MAX)):
            began, before = time.monotonic(), cpu_seconds()
            time.sleep(IDLE_SECONDS)
            seconds = time.monotonic() - began
            found.append({IDLE: (cpu_seconds() - before) / seconds * 100})
        return found
    finally:
        project.run("down", "--volumes", "--timeout", "15")
