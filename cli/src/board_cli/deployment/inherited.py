"""The allow list of environment variables that the board's processes inherit from the shell of `./board up`.

Others could break them: another project's Django settings, PYTHONPATH or DATABASE_URL, a proxy, another broker's KAFKA_*.
ALLOWED_HOSTS and DJANGO_SECRET_KEY keep their defaults: the board listens only on this machine, and signs nothing with the key.
"""

import os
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
