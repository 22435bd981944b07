"""The key that signs tokens, and the one that signs sessions: files, made once by `manage.py keys`.

Services verify tokens with the public key alone. The private key and the secret stay with this service.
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

from board_web import deployment
from board_web.accounts.models import User

PRIVATE_KEY_VARIABLE = "TOKEN_PRIVATE_KEY_FILE"
REUSED_SECONDS, REUSED_MAX = 10, 512


@cache
def private_key() -> Ed25519PrivateKey:
    """The key in TOKEN_PRIVATE_KEY_FILE, read once. Without a usable one the process ends."""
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
    """A token that every service accepts as this person; without the limits on posting unless it `is_limited`."""
    return sign(_caller(user, is_limited), private_key(), lifetime)


def recent_token_for(user: User, lifetime: timedelta) -> str:
    """As `token_for`, but up to REUSED_SECONDS old: the services check the signature of each token once."""
    return _signed(_caller(user, True), lifetime, int(time.time()) // REUSED_SECONDS)


def _caller(user: User, is_limited: bool) -> Caller:
    return Caller(user.id, user.name, user.is_staff, is_limited, user.token_generation)


@lru_cache(REUSED_MAX)
def _signed(caller: Caller, lifetime: timedelta, period: int) -> str:
    return sign(caller, private_key(), lifetime)


def require() -> None:
    """End the process with a line that names the variable, when a key is missing."""
    private_key()
    if not deployment.read_secret_key():
        allowed = "the path of a file with a secret text; manage.py keys makes one"
        environment.refuse(deployment.SECRET_KEY_VARIABLE, environment.text(deployment.SECRET_KEY_VARIABLE), allowed)


def make_absent() -> list[Path]:
    """Make the files that are not there yet; their paths. The public key is always that of the private one."""
    private, public, secret = (
        Path(environment.text(name)) for name in (PRIVATE_KEY_VARIABLE, KEY_VARIABLE, deployment.SECRET_KEY_VARIABLE)
    )
    made = []
    if not private.exists():
        # First, so that a crash leaves no two files that look like a pair.
        public.unlink(missing_ok=True)
        key = Ed25519PrivateKey.generate()
        _write(private, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()), mode=0o600)
        made.append(private)
    pem = private_key().public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    # From a backup there may be one that belongs to another private key.
    if not public.exists() or public.read_bytes() != pem:
        _write(public, pem, mode=0o644)
        made.append(public)
    if not secret.exists():
        _write(secret, secrets.token_urlsafe(50).encode(), mode=0o600)
        made.append(secret)
    return made


def _write(path: Path, content: bytes, *, mode: int) -> None:
    """Write the whole file or none: a concurrent reader never finds half a key."""
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_name(f".{path.name}.{os.getpid()}")
    with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode), "wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    draft.replace(path)
