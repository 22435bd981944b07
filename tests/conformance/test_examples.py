"""The examples in broker/examples, each run from a copy with the tool that its users have; and franz-go's version guess.

Go and Node.js are in the soak tier: Debian 12's are too old for their clients, and compiling franz-go takes most of a minute.

The examples show how to use tinykraft, the project's Kafka-compatible broker, in Java, Go and Node.js tests. franz-go is a Kafka
client for Go.
"""

import os
import re
import shutil
import subprocess
import sysconfig
from pathlib import Path

import pytest

from .conftest import Target

EXAMPLES = Path(__file__).resolve().parents[2] / "broker/examples"
# A first run downloads and compiles the client.
TOOL_TIMEOUT_SECONDS = 600

pytestmark = pytest.mark.timeout(2 * TOOL_TIMEOUT_SECONDS)


def run(directory: Path, *command: str) -> str:
    """The standard output of a command that must succeed, with this environment's `tinykraft` first on the PATH."""
    environment = os.environ | {
        "PATH": os.pathsep.join([sysconfig.get_path("scripts"), os.environ["PATH"]]),
        # Short programs are not worth optimising.
        "JDK_JAVA_OPTIONS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    }
    done = subprocess.run(
        command, cwd=directory, env=environment, capture_output=True, text=True, timeout=TOOL_TIMEOUT_SECONDS, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def require(tool: str, version_argument: str, oldest: tuple[int, int]) -> None:
    """Skip the test if the tool is missing, or older than the (major, minor) version `oldest`."""
    version = shutil.which(tool) and re.search(r"(\d+)(?:\.(\d+))?", run(EXAMPLES, tool, version_argument))
    if not version or tuple(map(int, version.groups("0"))) < oldest:
        pytest.skip(f"{tool} {oldest[0]}.{oldest[1]} or newer is not installed")


def copy(language: str, tmp_path: Path) -> Path:
    return shutil.copytree(EXAMPLES / language, tmp_path / language, ignore=shutil.ignore_patterns("target", "node_modules"))


@pytest.fixture
def go_module(tmp_path: Path) -> Path:
    # From 1.21 on, Go downloads the toolchain that go.mod names.
    require("go", "version", (1, 21))
    return copy("go", tmp_path)


@pytest.mark.full
def test_junit_example_passes(tmp_path: Path) -> None:
    require("javac", "--version", (17, 0))
    if shutil.which("mvn") is None:
        pytest.skip("Maven is not installed (Debian: maven)")
    output = run(copy("java", tmp_path), "mvn", "--batch-mode", "--no-transfer-progress", "test")
    assert "Tests run: 3, Failures: 0, Errors: 0, Skipped: 0" in output


@pytest.mark.soak
def test_go_example_passes(go_module: Path) -> None:
    assert re.findall(r"--- PASS: (\S+)", run(go_module, "go", "test", "-v", "-count=1")) == [
        "TestLostAcknowledgement",
        "TestLostAcknowledgement/idempotent",
        "TestLostAcknowledgement/not_idempotent",
        "TestKilledLeader",
    ]


@pytest.mark.soak
def test_node_example_passes(tmp_path: Path) -> None:
    require("node", "--version", (20, 19))
    require("npm", "--version", (7, 0))
    package = copy("node", tmp_path)
    run(package, "npm", "ci", "--ignore-scripts")
    assert "# pass 3\n# fail 0\n# cancelled 0\n# skipped 0\n" in run(package, "node", "--test", "--test-reporter=tap")


@pytest.mark.soak
def test_franz_go_recognises_kafka_4(go_module: Path, target: Target) -> None:
    """franz-go guesses the version from the advertised APIs, and a single missing one makes it name a much older release."""
    shutil.copy(Path(__file__).parent / "go/version_guess.go", go_module)
    assert run(go_module, "go", "run", "version_guess.go", target.bootstrap_servers) == "v4.3\n"
