"""The allow list of environment variables that the board's processes inherit from the shell of `./board up`.

Others could break them: another project's Django settings, PYTHONPATH or DATABASE_URL, a proxy, another broker's KAFKA_*.
The exception is a board with a file of client properties, whose processes also get the variables of `for_login`.
ALLOWED_HOSTS and DJANGO_SECRET_KEY keep their defaults: the board listens only on this machine, and signs nothing with the key.
"""

import os
from contextlib import suppress
from pathlib import Path

NAMES = frozenset(
    {
        # Paths and locale.
        *("PATH", "HOME", "TMPDIR", "TEMP", "TMP", "PYTHONUSERBASE"),
        *("LANG", "LANGUAGE", "TZ", "PYTHONUTF8"),
        # Where the shared libraries of this Python are, when it was built or installed outside of the system's places.
        *("LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", "DYLD_FALLBACK_LIBRARY_PATH", "NIX_LD", "NIX_LD_LIBRARY_PATH"),
        # Documented settings of the services and the brokers.
        *("LOG_LEVEL", "TINYKRAFT_LOG_LEVEL", "BROKER_LOG_LEVEL", "TINYKRAFT_COMPILED"),
    }
)
PREFIXES = ("BOARD_", "LC_", "OTEL_")


def inherited() -> dict[str, str]:
    """Return the variables of this process that its children get."""
    # OpenSSL's trusted certificates, as for a private mail relay. The processes run in another directory.
    trusted = {"SSL_CERT_FILE": str(Path(path).absolute())} if (path := os.environ.get("SSL_CERT_FILE")) else {}
    return trusted | {name: value for name, value in os.environ.items() if name in NAMES or name.startswith(PREFIXES)}


def for_login(client_file: str) -> dict[str, str]:
    """Return the further variables that a process needs in order to log in to Kafka with this file of client properties.

    Those are KAFKA_OPTS, which may name a JAAS file, and the variables of references such as `${env:KAFKA_PASSWORD}`.
    """
    from tinykraft_wire.client.config_providers import referenced_keys  # noqa: PLC0415 - most boards have no such file
    from tinykraft_wire.client.security import SecurityError, read_properties  # noqa: PLC0415

    names = {"KAFKA_OPTS"}
    path = os.path.expanduser(client_file)
    if os.path.isfile(path):  # A pipe can be read only once, and that is left to the process.
        with suppress(SecurityError):  # The process reports it.
            names |= referenced_keys(read_properties(path))
    return {name: value for name, value in os.environ.items() if name in names}
