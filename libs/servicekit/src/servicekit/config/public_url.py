"""Validates BOARD_PUBLIC_URL, the board's public address, and normalizes it to the form that browsers send as `Origin`.

`python -m servicekit.config.public_url` prints that form or an error, so that the launcher can check it before it starts.
"""

import os
import re
from ipaddress import IPv4Address, IPv6Address
from urllib.parse import urlsplit

from servicekit.runtime import environment

VARIABLE = "BOARD_PUBLIC_URL"
EXAMPLE = "https://board.example.org"
DEFAULT_PORTS = {"https": 443, "http": 80}


def read() -> str:
    """Return the normalized address, or an empty string if it is not set. The process exits if it is invalid."""
    value = os.environ.get(VARIABLE, "").strip()
    try:
        return normalize(value) if value else ""
    except ValueError as error:
        environment.refuse(VARIABLE, value, f"{error}; write it like {EXAMPLE}")


def normalize(value: str) -> str:
    """Turn `HTTPS://예시.Example.org:443/` into `https://xn--vv4b11d.example.org`. Raises ValueError if it is invalid."""
    if re.search(r"[\s,;\\]", value):
        raise ValueError("it has to be one address, without spaces, commas or backslashes")
    if not value.lower().startswith(("https://", "http://")):
        raise ValueError("it has to begin with https:// (or with http://, in a private network)")
    try:
        parts = urlsplit(value)
        port = parts.port
    except ValueError:
        raise ValueError(f"it has to have a host, and a port has to be a number from 1 to {environment.PORT_MAX}") from None
    if "@" in parts.netloc:
        raise ValueError("it cannot have a user or a password")
    if parts.path.strip("/") or parts.query or parts.fragment:
        raise ValueError("the board needs a host name of its own, without a path or a query behind it")
    if port == 0:
        raise ValueError(f"a port has to be a number from 1 to {environment.PORT_MAX}")
    suffix = "" if port in (None, DEFAULT_PORTS[parts.scheme]) else f":{port}"
    return f"{parts.scheme}://{_host(parts.hostname or '')}{suffix}"


def _host(name: str) -> str:
    # Python's own codec implements IDNA 2003 and differs from browsers: it turns straße.de into strasse.de.
    import idna  # noqa: PLC0415 - only a public board needs its tables

    try:
        if ":" in name:
            return f"[{IPv6Address(name)}]"
        host = idna.encode(name, uts46=True).decode().removesuffix(".")
        is_address = host.rpartition(".")[2].isdigit()
        if is_address and IPv4Address(host).is_unspecified:
            raise ValueError
    except ValueError:
        raise ValueError("its host has to be a name of letters, digits, hyphens and dots, or the address of a machine") from None
    return host


def hosts(url: str) -> list[str]:
    """Return the entries for ALLOWED_HOSTS that a normalized address needs."""
    return [re.sub(r":\d+$", "", urlsplit(url).netloc)] if url else []


if __name__ == "__main__":
    print(read())  # noqa: T201 - this is the command's output
