"""The broker's image, and Testcontainers' container of it for an engine that can pull nothing."""

import subprocess

from board_cli.services import ROOT
from testcontainers.community.kafka import KafkaContainer
from testcontainers.core.config import ConnectionMode, testcontainers_config

# Testcontainers reads the tag as a version of Confluent Platform.
IMAGE = "board/test-broker:8.0.0"
LOOPBACK = "127.0.0.1"
BUILD_TIMEOUT_SECONDS = 900


def docker(*arguments: str) -> str:
    """What the command printed; AssertionError if it failed."""
    command = ["docker", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=BUILD_TIMEOUT_SECONDS, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def build() -> None:
    docker("build", "--target=broker", f"--tag={IMAGE}", str(ROOT))


class LocalKafkaContainer(KafkaContainer):
    """Publishes its port on the loopback interface only, and does without Ryuk, whose image would be pulled."""

    def __init__(self) -> None:
        testcontainers_config.ryuk_disabled = True
        testcontainers_config.tc_host_override = LOOPBACK
        testcontainers_config.connection_mode_override = ConnectionMode.docker_host
        super().__init__(IMAGE)
        # Inside a container, the library would choose that container's network. The host's network cannot publish ports.
        self.with_kwargs(network="bridge")
        self.ports = {str(self.port): (LOOPBACK, None)}

    def create_file(self, content: bytes, path: str) -> None:
        """The container runs the start script as soon as it exists, which under load can be before it is written."""
        self.get_wrapped_container().pause()
        super().create_file(content, path)
        self.get_wrapped_container().unpause()
