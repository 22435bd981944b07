"""Who is at the other end of a connection, as TLS or SASL has proven it. Source: ``KafkaPrincipal``."""

from typing import NamedTuple


class Principal(NamedTuple):
    """`Principal("alice")` is `User:alice`, which is how ACLs and `super.users` name it."""

    name: str
    type: str = "User"

    def __str__(self) -> str:
        return f"{self.type}:{self.name}"


# Whoever has proven nothing.
ANONYMOUS = Principal("ANONYMOUS")
