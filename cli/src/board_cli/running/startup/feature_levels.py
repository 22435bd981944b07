"""Raises the feature levels of the board's own brokers after an upgrade, with `tinykraft features` (docs/upgrading.md).

A feature level is a number in the cluster's metadata that turns a protocol on, as in Apache Kafka. An external cluster is never
changed. Posts and comments work at any level, so a failure is only a warning.
"""

import re
import shlex
import subprocess
from collections.abc import Callable

from board_cli.deployment import kafka_clients
from board_cli.deployment.layout import Layout
from board_cli.installation import PROGRAM, tinykraft
from board_cli.running.startup.steps import REQUEST_TIMEOUT_SECONDS, Check
from board_cli.waiting import attempts

# Features are raised one by one, because `--release-version` on Apache Kafka also raises some that cannot be downgraded.
FEATURE, LEVEL = "transaction.version", 2
GROUP_LEVELS = {"group.version": 1, "share.version": 1}  # KIP-848 consumer groups, and share groups.
FINALIZED = re.compile(r"^Feature: (\S+) .* FinalizedVersionLevel: (\d+)", re.MULTILINE)
RETRY_SECONDS, PAUSE_SECONDS = 10.0, 0.2  # A controller registers its supported features a moment after its broker is ready.


def raise_levels(layout: Layout, check: Check, say: Callable[[str], None]) -> None:
    """Raise the levels that are too low, and report each. Call this once all brokers are ready."""
    if not layout.external_broker:
        raise_on_cluster(layout, check, say, tool=f"{PROGRAM} broker features")


def raise_on_cluster(layout: Layout, check: Check, say: Callable[[str], None], *, tool: str) -> None:
    """Like `raise_levels`, whoever has started the brokers. `tool` is the command with which the operator can try again."""
    found = {name: int(level) for name, level in FINALIZED.findall(_features(layout, "describe").stdout)}
    for name, level in {FEATURE: LEVEL, **GROUP_LEVELS}.items():
        if found.get(name, level) < level:  # A feature that the brokers do not list is skipped.
            say(_raise(layout, name, found[name], level, check, tool=tool))


def _raise(layout: Layout, name: str, before: int, level: int, check: Check, *, tool: str) -> str:
    """Raise one feature, with retries, and return the message for the operator."""
    upgrade = ("upgrade", "--feature", f"{name}={level}")
    for _ in attempts(RETRY_SECONDS, PAUSE_SECONDS, check):
        if (done := _features(layout, *upgrade)).returncode == 0:
            consequence = "releases without that feature cannot run them at this level"
            return f"raised {name} of the brokers from {before} to {level}; {consequence}"
    return (
        f"warning: {name} stays at {before}: {(done.stdout or done.stderr).strip()}\n    try again with "
        f"{tool} {shlex.join([*kafka_clients.options(layout), *upgrade])}"
    )


def _features(layout: Layout, *arguments: str) -> "subprocess.CompletedProcess[str]":
    command = (tinykraft(), "features", *kafka_clients.options(layout), *arguments)
    try:
        return subprocess.run(command, capture_output=True, text=True, timeout=REQUEST_TIMEOUT_SECONDS, check=False)
    except subprocess.TimeoutExpired:
        return subprocess.CompletedProcess(command, 1, "", f"the brokers did not answer within {REQUEST_TIMEOUT_SECONDS} s")
