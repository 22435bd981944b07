"""Creates and loads the key files that sign tokens and sessions, and issues tokens. `manage.py keys` creates them once.

Other services verify tokens with the public key alone. The private key and Django's secret key stay with this service.
"""

import os
import secrets
import time
from datetime import timedelta
from functools import cache, lru_cache
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_pem_private_key,
)
from servicekit.rest.identity import KEY_VARIABLE, Caller, sign
from servicekit.runtime import environment
from tinykraft_wire.macos import fsync_path, full_fsync

from board_web.accounts.models import User
from board_web.base import deployment

PRIVATE_KEY_VARIABLE = "TOKEN_PRIVATE_KEY_FILE"
REUSED_SECONDS, REUSED_MAX = 10, 512  # How long a signed token is reused, and how many are cached.


@cache
def private_key() -> Ed25519PrivateKey:
    """Load and cache the key in TOKEN_PRIVATE_KEY_FILE. Exits the process if it is not usable."""
    path = environment.text(PRIVATE_KEY_VARIABLE)
    allowed = "the path of a PEM file with an Ed25519 private key; manage.py keys makes one"
    try:
        key = load_pem_private_key(Path(path).read_bytes(), None)
    except OSError as error:
        environment.refuse(PRIVATE_KEY_VARIABLE, path, f"{allowed} ({error.strerror})")
    except (ValueError, TypeError):
        key = None
    if not isinstance(key, Ed25519PrivateKey):
        environment.refuse(PRIVATE_KEY_VARIABLE, path, f"{allowed} (the file holds something else)")
    return key


def token_for(user: User, lifetime: timedelta, *, is_limited: bool = True) -> str:
    """Sign a token for this user that every service accepts. With `is_limited=False` it is exempt from posting limits."""
    return sign(_caller(user, is_limited), private_key(), lifetime)


def recent_token_for(user: User, lifetime: timedelta) -> str:
    """Like `token_for`, but reuse a token for up to REUSED_SECONDS, because services cache signature checks by token."""
    return _signed(_caller(user, is_limited=True), lifetime, int(time.time()) // REUSED_SECONDS)


def _caller(user: User, is_limited: bool) -> Caller:
    return Caller(user.id, user.name, user.is_staff, is_limited, user.token_generation)


@lru_cache(REUSED_MAX)
def _signed(caller: Caller, lifetime: timedelta, period: int) -> str:  # `period` only makes the cache key expire.
    return sign(caller, private_key(), lifetime)


def require() -> None:
    """Check that both keys exist. If one is missing, exit the process with a message that names its environment variable."""
    private_key()
    if not deployment.read_secret_key():
        allowed = "the path of a file with a secret text; manage.py keys makes one"
        environment.refuse(deployment.SECRET_KEY_VARIABLE, environment.text(deployment.SECRET_KEY_VARIABLE), allowed)


def make_absent() -> list[Path]:
    """Create the missing key files and return their paths. The public key always matches the private one."""
    private, public, secret = (
        Path(environment.text(name)) for name in (PRIVATE_KEY_VARIABLE, KEY_VARIABLE, deployment.SECRET_KEY_VARIABLE)
    )
    made = []
    if not private.exists():
        # Delete the public key first, so that a crash cannot leave a mismatched pair.
        public.unlink(missing_ok=True)
        key = Ed25519PrivateKey.generate()
        _write(private, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()), mode=0o600)
        made.append(private)
    pem = private_key().public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    # A restored backup may have the public key of another private key.
    if not public.exists() or public.read_bytes() != pem:
        _write(public, pem, mode=0o644)
        made.append(public)
    if not secret.exists():
        _write(secret, secrets.token_urlsafe(50).encode(), mode=0o600)
        made.append(secret)
    return made


def _write(path: Path, content: bytes, *, mode: int) -> None:
    """Write the file durably and atomically, so that a concurrent reader never sees half a key."""
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_name(f".{path.name}.{os.getpid()}")
    with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode), "wb") as file:
        file.write(content)
        file.flush()
        full_fsync(file.fileno())
    draft.replace(path)
    fsync_path(path.parent)
