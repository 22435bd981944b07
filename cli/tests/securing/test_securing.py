"""Tests of a secured board without starting it: the decision to secure it, its secrets and certificates, and its ACLs.

Securing a board means TLS, logins and ACLs on its brokers, and a password on Valkey. `secure_setting.decide(directory, wish)`
returns True, False, or None for the unsecured default. `Security.prepare` and `files.write(paths, hosts, client settings)` write
the secrets, and `tick` renews certificates. Each service has a `ClientFile` of Kafka client properties.
"""

import ssl
import stat
import time
from pathlib import Path

import pytest
from board_cli.__main__ import main
from board_cli.commands import up
from board_cli.compose import security as compose_security
from board_cli.deployment import address
from board_cli.deployment.layout import Layout
from board_cli.deployment.secret_paths import Secrets
from board_cli.errors import CliError
from board_cli.securing import acls, files, secure_setting
from board_cli.services import ROOT, SERVICES, TOPICS
from board_cli.supervisor.security import RENEW_SECONDS, Security
from cryptography import x509
from tinykraft_wire.client.client_file import ClientFile
from tinykraft_wire.protocol.acls import AclOperation
from tinykraft_wire.tls.contexts import client_context


def test_explicit_choice_overrides_the_stored_one_which_overrides_the_default(tmp_path: Path) -> None:
    assert secure_setting.decide(tmp_path, None, is_public=False) is None
    assert secure_setting.decide(tmp_path, None, is_public=True) is True
    secure_setting.store(tmp_path, False)
    assert secure_setting.decide(tmp_path, None, is_public=True) is False
    assert secure_setting.decide(tmp_path, True, is_public=False) is True
    (tmp_path / secure_setting.FILE).write_bytes(b"")  # A damaged file counts as secured.
    assert secure_setting.decide(tmp_path, None, is_public=False) is True


def test_invalid_value_of_board_secure_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(secure_setting.VARIABLE, "maybe")
    with pytest.raises(CliError, match="on or off"):
        secure_setting.wished()


def test_secrets_are_private_files_and_appear_in_no_process_spec(tmp_path: Path) -> None:
    layout = Layout(tmp_path, secure=True)
    Security(layout, print).prepare()
    assert {stat.S_IMODE(path.stat().st_mode) for path in layout.secrets.root.rglob("*") if path.is_file()} == {0o600}
    passwords = {ClientFile.read(layout.client_file(name)).settings["sasl.password"] for name in SERVICES}
    assert len(passwords) == len(SERVICES)
    passwords.add((layout.secrets.of("web") / "valkey-password").read_text().strip())
    assert not [password for password in passwords if password in repr(layout.processes())]


def shake_hands(client: ssl.SSLContext, key_store: Path) -> None:
    """Run a TLS handshake in memory. Raises ssl.SSLError unless the client accepts the certificate."""
    server, up, down = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.MemoryBIO(), ssl.MemoryBIO()
    server.load_cert_chain(key_store)
    asking, answering = client.wrap_bio(down, up, server_hostname="127.0.0.1"), server.wrap_bio(up, down, server_side=True)
    for side in (asking, answering):
        with pytest.raises(ssl.SSLWantReadError):
            side.do_handshake()
    asking.do_handshake()


def test_certificate_is_renewed_after_a_day_and_running_clients_accept_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    layout = Layout(tmp_path, secure=True)
    security, store = Security(layout, print), layout.secrets.key_store
    security.prepare()
    first, client = store.read_bytes(), ClientFile.read(layout.client_file("popular"))
    security.tick()
    assert store.read_bytes() == first
    tomorrow = time.time() + RENEW_SECONDS + 1
    monkeypatch.setattr(time, "time", lambda: tomorrow)
    security.tick()
    assert store.read_bytes() != first
    shake_hands(client_context(client.properties), store)
    assert ClientFile.read(client.path).settings["sasl.password"] == client.settings["sasl.password"]


def test_certificates_stay_valid_when_the_clock_is_set_back_by_a_year(tmp_path: Path) -> None:
    secrets = Layout(tmp_path, secure=True).secrets
    files.write(secrets, ["127.0.0.1"], {})
    for path in (secrets.trust_store, secrets.key_store):
        (certificate,) = x509.load_pem_x509_certificates(path.read_bytes())
        assert certificate.not_valid_before_utc.timestamp() < time.time() - 366 * 86_400


def test_damaged_secrets_are_regenerated(tmp_path: Path) -> None:
    layout = Layout(tmp_path, secure=True)
    files.write(layout.secrets, ["127.0.0.1"], {})
    for path in layout.secrets.authority.iterdir():
        path.write_bytes(path.read_bytes()[:40])
    files.write(layout.secrets, ["127.0.0.1"], {"compression.type": "zstd"})
    client = ClientFile.read(layout.client_file("search"))
    shake_hands(client_context(client.properties), layout.secrets.key_store)
    assert f'user_search="{client.settings["sasl.password"]}"' in layout.secrets.jaas_file.read_text()
    assert client.tuning() == {"compression.type": "zstd"}


def test_only_publishers_write_events_and_consumers_read_only_their_topics() -> None:
    def granted(operation: AclOperation) -> set[tuple[str, str]]:
        found = [acl for acl in acls.wanted() if acl.operation == operation and acl.resource_name in TOPICS]
        return {(acl.principal.removeprefix("User:"), acl.resource_name) for acl in found}

    own = {("web", "user-topic"), ("article", "article-topic"), ("comment", "comment-topic")}
    assert granted(AclOperation.WRITE) == own | {("web", "article-topic")}
    assert {user for user, topic in granted(AclOperation.READ) if topic == "user-topic"} == {"web", "read-view", "notification"}


def test_the_manual_names_every_topic_and_group_that_needs_a_right() -> None:
    text = (ROOT / "docs/security.md").read_text("utf-8")
    # Dead letter topics (.dlt) need no mention.
    assert not [right for right in acls.needed() if f"`{right.name}`" not in text and not right.name.endswith(".dlt")]


@pytest.mark.parametrize(("wish", "is_secured"), [("", True), ("off", False)])
def test_under_compose_a_trial_that_becomes_public_is_secured_unless_declined(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, wish: str, is_secured: bool
) -> None:
    places = Secrets(tmp_path / "secrets")
    monkeypatch.setenv(secure_setting.VARIABLE, wish)
    monkeypatch.setenv("BOARD_PUBLIC_URL", "")
    compose_security.start(places, tmp_path / "keys")
    assert not ClientFile.read(places.of("article") / "client.properties").is_secured
    monkeypatch.delenv(secure_setting.VARIABLE)
    monkeypatch.setenv("BOARD_PUBLIC_URL", "https://board.example.org")
    compose_security.start(places, tmp_path / "keys")
    assert ClientFile.read(places.of("article") / "client.properties").is_secured == is_secured
    assert ("StandardAuthorizer" in (places.brokers / "environment").read_text()) == is_secured


@pytest.mark.parametrize("stored", [None, False])
def test_an_existing_board_that_is_public_is_secured_unless_declined(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, stored: bool | None
) -> None:
    (tmp_path / "cluster-id").touch()
    secure_setting.store(tmp_path / "keys", stored)
    monkeypatch.delenv(secure_setting.VARIABLE, raising=False)
    monkeypatch.setattr(address, "chosen", lambda data, port_base: "https://board.example.org")
    started: list[Layout] = []
    monkeypatch.setattr(up, "_detach", lambda layout, *args, **kwargs: started.append(layout) or 0)
    assert main(["up", "--detach", "--data", str(tmp_path)]) == 0
    assert [layout.secure for layout in started] == [stored is None]
