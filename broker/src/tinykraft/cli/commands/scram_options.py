"""Parses the SCRAM credentials of `format --add-scram` and `configs --add-config`, such as `[name=alice,password=…]`.

The password is salted here, so no broker sees it. Error messages never quote the option, which holds the password.
An upsertion is Kafka's request entry that inserts or updates a credential. Source: Kafka's ``ScramParser``, ``ConfigCommand``.
"""

import base64
import re
import secrets
from collections.abc import Mapping

from tinykraft_wire.client.scram import ITERATIONS_MAX, ITERATIONS_MIN, SCRAMS
from tinykraft_wire.protocol.messages.alter_user_scram_credentials import ScramCredentialUpsertion

from tinykraft.cli.failures import UsageError

SALT_BYTES = 24
KEYS = ("name", "password", "iterations", "salt", "saltedpassword")
EXAMPLE = "SCRAM-SHA-256=[name=alice,password=alice-secret]"
# A quoted value may contain anything. An unquoted one ends before the next known key, so a password may contain commas.
_NEXT = rf"\s*(?:,\s*(?=(?:{'|'.join(KEYS)})\s*=)|\Z)"  # A comma before a known key, or the end of the text.
_PAIR = re.compile(rf'\s*({"|".join(KEYS)})\s*=\s*(?:"(.*?)"|(.*?)){_NEXT}', re.DOTALL)  # Key, quoted or plain value.


def parse_add_scram(option: str) -> ScramCredentialUpsertion:
    """Parse `MECHANISM=[name=…,password=…]`. Raises UsageError if the text has another form."""
    mechanism, _, rest = option.strip().partition("=")
    rest = rest.strip()
    if not (rest.startswith("[") and rest.endswith("]")):
        raise UsageError(f"--add-scram takes a mechanism and a user in brackets, as in '{EXAMPLE}'")
    return upsertion(mechanism.strip(), rest[1:-1])


def upsertion(mechanism: str, text: str, name: str | None = None) -> ScramCredentialUpsertion:
    """Parse the text between the brackets. It must name the user unless `name` does. Raises UsageError if it is malformed."""
    given = _pairs(text)
    return upsertion_of(mechanism, name or given.get("name"), given)


def upsertion_of(mechanism: str, name: str | None, given: Mapping[str, str]) -> ScramCredentialUpsertion:
    """Build a salted credential from `given`, whose keys are among `KEYS`. Raises UsageError for a missing or invalid value."""
    scram = SCRAMS.get(mechanism.upper())
    if scram is None:
        raise UsageError(f"the mechanism is not one of {', '.join(SCRAMS)}")
    if not name:
        raise UsageError(f"the name of the user is missing, as in '{EXAMPLE}'")
    count = given.get("iterations", str(ITERATIONS_MIN))
    if not re.fullmatch("[0-9]{1,5}", count) or not ITERATIONS_MIN <= int(count) <= ITERATIONS_MAX:
        raise UsageError(f"the iterations must be a number from {ITERATIONS_MIN} to {ITERATIONS_MAX}")
    salt = _decoded(given, "salt") if "salt" in given else secrets.token_bytes(SALT_BYTES)
    if given.get("password"):
        salted = scram.salted_password(given["password"], salt, int(count))
    elif "saltedpassword" in given and "salt" in given:
        salted = _decoded(given, "saltedpassword")
        if len(salted) != scram.key_bytes:
            raise UsageError(f"a saltedpassword of {scram.name} has {scram.key_bytes} bytes, not {len(salted)}")
    else:
        raise UsageError("a user needs a password, or a saltedpassword with its salt")
    return ScramCredentialUpsertion(name=name, mechanism=scram.code, iterations=int(count), salt=salt, salted_password=salted)


def _pairs(text: str) -> dict[str, str]:
    given, position = {}, 0
    while position < len(text):
        found = _PAIR.match(text, position)
        # Without quotes, `,iteration=8192` would silently become a part of the password.
        if found is None or re.search(r",\s*\w+\s*=", found[3] or ""):
            raise UsageError(f"between the brackets only {', '.join(KEYS)} are allowed; put a value with , or = in double quotes")
        given[found[1]] = found[3] if found[2] is None else found[2]
        position = found.end()
    return given


def _decoded(given: Mapping[str, str], key: str) -> bytes:
    try:
        return base64.b64decode(given[key], validate=True)
    except ValueError:
        raise UsageError(f"the {key} is not base64") from None
