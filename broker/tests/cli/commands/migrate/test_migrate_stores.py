"""Tests that `tinykraft migrate check` reports TLS key stores that the other kind of broker would reject.

The command checks whether a node can switch to Apache Kafka, or with `--back` to tinykraft, which cannot read Java key stores
(JKS). `WHOLE` is a complete and valid server.properties.
"""

from pathlib import Path

from tinykraft.testing.certificates import CertificateAuthority

from ...conftest import Run
from .test_migrate import WHOLE

TLS = WHOLE + "listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:SSL\nssl.keystore.password=s3cret\n"


def to_fix(run: Run, tmp_path: Path, store: Path, *options: str) -> list[str]:
    """Check a configuration with this key store, and return the reported problems. The password must not be printed."""
    file = tmp_path / "server.properties"
    file.write_text(f"{TLS}ssl.keystore.location={store.as_posix()}\n")
    found = run("migrate", "check", "--config", str(file), *options)
    assert "s3cret" not in f"{found.lines}{found.err}"
    return [line.removeprefix(f"fix first: {file}: ") for line in found.lines if line.startswith("fix first")]


def test_pem_store_needs_an_explicit_type_on_apache_kafka(run: Run, tmp_path: Path) -> None:
    assert to_fix(run, tmp_path, CertificateAuthority(tmp_path).issue("broker").path) == [
        "Apache Kafka requires ssl.keystore.type=PEM for this store",
        "Apache Kafka takes no ssl.keystore.password with PEM; that of a key is ssl.key.password",
    ]


def test_jks_store_is_reported_only_if_it_is_readable(run: Run, tmp_path: Path) -> None:
    store = tmp_path / "broker.jks"
    assert to_fix(run, tmp_path, store, "--back") == []
    store.write_bytes(b"\xfe\xed\xfe\xed")  # The magic number of a JKS file.
    (problem,) = to_fix(run, tmp_path, store, "--back")
    assert f"keytool -importkeystore -srckeystore {store.as_posix()}" in problem
