"""Writes a secured board's passwords, certificates and client properties, atomically and readable only by their owner.

Only the passwords and the CA's key persist, and are created if missing. All other files are derived from them, with new
certificates, at each start and every day. Brokers reload a certificate while they run.
"""

import hashlib
import json
import re
import secrets
from collections.abc import Mapping, Sequence
from datetime import timedelta
from pathlib import Path

from tinykraft_wire.client.properties import render_properties
from tinykraft_wire.tls.authority import CertificateAuthority

from board_cli.deployment.secret_paths import ADMIN, CLIENT_FILE, MECHANISM, NODE, PROTOCOL, VALKEY_PASSWORD_FILE, Secrets
from board_cli.files import write_atomically
from board_cli.services import SERVICES

AUTHORITY_DAYS, CERTIFICATE_DAYS = 3650, 365
# Clients keep the authority's certificate until they restart, so it must stay valid when the clock is set back.
BACKDATED = timedelta(days=AUTHORITY_DAYS)
PASSWORD_BYTES = 24
VALKEY = "board-valkey"  # The key of Valkey's password in passwords.json.
PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule"
SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule"
CLIENTS = (ADMIN, *SERVICES)  # ADMIN is the user of the operator's commands; NODE is that of the brokers among each other.


def write(places: Secrets, hosts: Sequence[str], tuning: Mapping[str, str], clients: Sequence[str] = CLIENTS) -> None:
    """Write the passwords, certificates and client properties of a board.

    `hosts` are those of the board's own brokers; without any, only Valkey is secured. `tuning` is added to the properties of
    every client. Raises OSError if a file cannot be written.
    """
    for directory in (places.root, places.authority):
        _make(directory)
    passwords = _passwords(places.authority / "passwords.json", clients)
    # A Valkey ACL line: `#` precedes the password's SHA-256, and the rest allows all keys, channels and commands.
    put(places.valkey_file, f"user default on #{hashlib.sha256(passwords[VALKEY].encode()).hexdigest()} ~* &* +@all\n")
    for user in clients:
        put(places.of(user) / VALKEY_PASSWORD_FILE, passwords[VALKEY] + "\n")
    if not hosts:
        return
    authority = CertificateAuthority(places.authority, "board CA", days=AUTHORITY_DAYS, keeps_key=True, backdated=BACKDATED)
    trusted = authority.path.read_text()
    put(places.trust_store, trusted)
    put(places.key_store, authority.issue("broker", hosts, days=CERTIFICATE_DAYS).path.read_text())
    put(places.jaas_file, _jaas(passwords, clients))
    for user in clients:
        put(places.of(user) / CLIENT_FILE, render_properties(tuning) + _client(user, passwords[user], trusted))


def put(path: Path, text: str) -> None:
    _make(path.parent)
    write_atomically(path, text, mode=0o600)


def _make(directory: Path) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    directory.chmod(0o700)  # A copied directory may have lost its mode.


def _passwords(path: Path, clients: Sequence[str]) -> dict[str, str]:
    """Read the stored passwords, and replace missing or damaged ones. That is safe, because no stored data depends on them."""
    try:
        stored = json.loads(path.read_text())
        kept = {user: password for user, password in stored.items() if re.fullmatch(r"[\w-]{16,}", password, re.ASCII)}
    except (FileNotFoundError, ValueError, AttributeError, TypeError):
        kept = {}
    passwords = {user: kept.get(user) or secrets.token_hex(PASSWORD_BYTES) for user in (VALKEY, NODE, *clients)}
    put(path, json.dumps(passwords, indent=1) + "\n")
    return passwords


def _jaas(passwords: Mapping[str, str], clients: Sequence[str]) -> str:
    users = "".join(f'\n    user_{user}="{passwords[user]}"' for user in (NODE, *clients))
    own = f'username="{NODE}" password="{passwords[NODE]}"'
    return f"KafkaServer {{\n  {PLAIN_MODULE} required {own}{users};\n  {SCRAM_MODULE} required;\n}};\n"


def _client(user: str, password: str, trusted: str) -> str:
    """Return client properties in Java's format, which Kafka's tools read too. They name no other file, so they can be copied."""
    lines = [
        f"security.protocol={PROTOCOL}",
        f"sasl.mechanism={MECHANISM}",
        f'sasl.jaas.config={PLAIN_MODULE} required username="{user}" password="{password}";',
        "ssl.truststore.type=PEM",
        "ssl.truststore.certificates=" + "\\n\\\n  ".join(trusted.splitlines()),  # An escaped newline, then a line continuation.
    ]
    return "\n".join(lines) + "\n"
