"""A real MinIO on 127.0.0.1, for uploads in a bucket. The program `minio` must be on the PATH."""

import os
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
import requests
from tinykraft.testing.ports import free_ports
from waiting import TIMEOUT_SECONDS, wait_until

USER, PASSWORD = "board-tests", "only-for-tests"


class Minio:
    """`environment` points boto3 to this server, and keeps it away from AWS and from the developer's own settings."""

    def __init__(self, port: int) -> None:
        import boto3

        self.url = f"http://127.0.0.1:{port}"
        self.environment = {
            "AWS_ENDPOINT_URL": self.url,
            "AWS_ACCESS_KEY_ID": USER,
            "AWS_SECRET_ACCESS_KEY": PASSWORD,
            "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        }
        with pytest.MonkeyPatch.context() as patch:
            self.set_environment(patch)
            self.client = boto3.Session().client("s3")

    def set_environment(self, patch: pytest.MonkeyPatch) -> None:
        for name in [name for name in os.environ if name.startswith("AWS_")]:
            patch.delenv(name)
        for name, value in self.environment.items():
            patch.setenv(name, value)

    def new_bucket(self, *, versioned: bool = False) -> str:
        name = f"test-{secrets.token_hex(6)}"
        self.client.create_bucket(Bucket=name)
        if versioned:
            self.client.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
        return name

    def keys(self, bucket: str) -> set[str]:
        """Return every key of which anything is left, be it an old version or a delete marker."""
        found = self.client.list_object_versions(Bucket=bucket)
        return {version["Key"] for kind in ("Versions", "DeleteMarkers") for version in found.get(kind, ())}

    def is_ready(self) -> bool:
        try:
            return requests.get(f"{self.url}/minio/health/cluster", timeout=TIMEOUT_SECONDS).ok
        except requests.ConnectionError:
            return False


@contextmanager
def running(directory: Path) -> Iterator[Minio]:
    if (program := shutil.which("minio")) is None:
        pytest.skip("MinIO: the program minio is not on the PATH")
    port, console_port = free_ports(2)
    server = Minio(port)
    command = [program, "server", "data", "--address", f"127.0.0.1:{port}", "--console-address", f"127.0.0.1:{console_port}"]
    env = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    with (directory / "minio.log").open("wb") as log:
        process = subprocess.Popen(command, cwd=directory, env=env | {"HOME": str(directory)}, stdout=log, stderr=log)
    try:
        wait_until(server.is_ready, f"MinIO; see {log.name}")
        with closing(server.client):
            yield server
    finally:
        process.kill()
        process.wait()


@pytest.fixture(scope="module", name="minio")
def minio_fixture(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Minio]:
    """Import it into a test module. While that module runs, the environment names this server."""
    with running(tmp_path_factory.mktemp("minio")) as server, pytest.MonkeyPatch.context() as patch:
        server.set_environment(patch)
        yield server
