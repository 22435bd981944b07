"""Identifies the sender of a request: its host, and the principal that TLS or SASL has authenticated (``KafkaPrincipal``)."""

import ipaddress
from functools import lru_cache
from typing import NamedTuple, Protocol


class Principal(NamedTuple):
    """`Principal("alice")` is `User:alice`, which is how ACLs and `super.users` name it."""

    name: str
    type: str = "User"

    def __str__(self) -> str:
        return f"{self.type}:{self.name}"


# The principal of an unauthenticated client.
ANONYMOUS = Principal("ANONYMOUS")
# The principal of a node's requests to itself. Logins always give the type User, so no client can obtain it.
THIS_NODE = Principal("this node", type="Node")


class Caller(Protocol):
    """The sender of a request."""

    principal: Principal
    client_host: str
    client_id: str | None


def address_of(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Parse a client's address, unwrapping an IPv4-mapped one. Return None for a host name, as in the simulation."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


@lru_cache(maxsize=1024)
def acl_host(host: str) -> str:
    """A client's address as ACLs name it, which is how Java prints it: `::1` is `0:0:0:0:0:0:0:1`."""
    address = address_of(host)
    if isinstance(address, ipaddress.IPv6Address):
        return ":".join(f"{int.from_bytes(address.packed[start : start + 2]):x}" for start in range(0, 16, 2))
    return host if address is None else str(address)
