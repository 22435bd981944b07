"""Who is at the other end of a connection, as TLS or SASL has proven it, and where. Source: ``KafkaPrincipal``."""

import ipaddress
from typing import NamedTuple, Protocol


class Principal(NamedTuple):
    """`Principal("alice")` is `User:alice`, which is how ACLs and `super.users` name it."""

    name: str
    type: str = "User"

    def __str__(self) -> str:
        return f"{self.type}:{self.name}"


# Whoever has proven nothing.
ANONYMOUS = Principal("ANONYMOUS")
# Of requests that a node sends to itself, without a connection. Logins give the type User, so none gives this.
THIS_NODE = Principal("this node", type="Node")


class Caller(Protocol):
    """Who has sent a request."""

    principal: Principal
    client_host: str
    client_id: str | None


def address_of(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """A client's address: that of IPv4 also when it came to a listener of IPv6. None for a name, which the simulation has."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
