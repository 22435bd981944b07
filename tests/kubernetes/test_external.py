"""Restores a local board's backup into a Helm release that uses external Kafka (TLS, SASL), PostgreSQL, Valkey and MinIO.

A board is this project's application. A `Release` is the Helm release in a namespace of its own. `inside` runs a command in the
chart's pod for operator commands, and `verify` checks there that the services' data agree with each other. One pod named "stores"
plays the four external systems.
"""

import json
import shutil
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest
from board_cli.services import ROOT
from kubernetes.release import CHART, TIMEOUT, Release, run
from tinykraft_wire.tls.authority import CertificateAuthority

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3600)]
TESTDATA = Path(__file__).with_name("testdata")
BACKUP = ROOT / "tests/promises/testdata/backup-1.zip"
# The argument of `--from-literal`: the key "client.properties", and that file's content.
CLIENT = """client.properties=
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="board" password="only-for-tests";
ssl.truststore.type=PEM
ssl.truststore.location=/secrets/kafka/ca.crt
"""
# A script that prints the entries of the search index.
LIST = "import requests; print(requests.get('http://board-search:8000/v1/entries').text)"


@pytest.fixture
def release(empty_release: Release, kafka_jars: str, load_images: Callable[..., object], tmp_path: Path) -> Release:
    """A namespace in which the stores run."""
    if (minio := shutil.which("minio")) is None:
        pytest.skip("MinIO: the program minio is not on the PATH")
    shutil.copy(minio, tmp_path)
    shutil.copytree(kafka_jars, tmp_path / "libs")
    run("docker", "build", "--tag=board/test-stores", "--file", TESTDATA / "stores.Dockerfile", tmp_path)
    load_images("board/test-stores:latest")
    authority, kubectl = CertificateAuthority(tmp_path / "tls"), empty_release.kubectl
    kubectl("create", "secret", "generic", "stores-tls", f"--from-file=broker.pem={authority.issue('broker', ['stores']).path}")
    kubectl("create", "secret", "generic", "kafka", f"--from-file={authority.path}", f"--from-literal={CLIENT}")
    kubectl("apply", "--filename", TESTDATA / "stores.yaml")
    kubectl("wait", "--for=condition=Ready", "pod/stores", TIMEOUT)
    return empty_release


def test_a_backup_is_restored_and_the_board_works(release: Release, tmp_path: Path) -> None:
    # `restoring=true` installs the chart for a restore. The backup's signing keys then replace the generated ones.
    values = ("--values", TESTDATA / "external-values.yaml", "--set=restoring=true")
    release.helm("install", "board", CHART, *values, "--wait", "--wait-for-jobs")
    assert "other keys than the backup" in release.inside("board", "restore", "-", given=BACKUP.read_bytes())
    with zipfile.ZipFile(BACKUP) as archive:
        archive.extractall(tmp_path)
    release.kubectl("create", "secret", "generic", "restored-keys", f"--from-file={tmp_path / 'keys'}")
    release.upgrade("restoring=false", "keys.existingSecret=restored-keys")

    assert release.get("statefulsets")["items"] == []  # The chart runs no store of its own.
    assert release.inside("cat", "/keys/secret") == (tmp_path / "keys/secret").read_text()
    release.verify()
    # The backup has no search index, so these entries have come through Kafka.
    assert json.loads(release.inside("python3", "-c", LIST))["items"]
    assert release.helm("test", "board", "--logs").count("serves the picture") == 2  # Once for each web replica.
    release.inside("board", "load", "--seconds=20", "--rate=8")
    assert "wrote /backups/" in release.run_cron_job("backup")
    assert "purged in" in release.run_cron_job("purge")
    release.verify()
