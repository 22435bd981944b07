"""Checks the options `--bootstrap-server` and `--command-config`, which name a cluster as they do for Kafka's own tools."""

import asyncio
import os
import re
from dataclasses import dataclass

from tinykraft_wire.client.properties import advice_on_quotes
from tinykraft_wire.client.security import ClientSecurity, SecurityError, read_properties

from tinykraft_cluster import queries
from tinykraft_cluster.conversation import NoResponse, ask_once
from tinykraft_cluster.snapshots import Watch

TIMEOUT_SECONDS = 5.0  # It allows for the round trips of TLS and SASL to a distant cluster.
_LISTENER_NAME = re.compile(r"\w+://")  # Kafka's clients accept and ignore a prefix such as SASL_SSL://.


class CannotConnect(Exception):
    """The options do not lead to a cluster. The message names the cause and the fix."""


@dataclass(frozen=True)
class Target:
    """The addresses of a cluster, and its settings for TLS and SASL."""

    bootstrap_servers: str
    security: ClientSecurity


class Unreachable(CannotConnect):
    """The options are well-formed, but no broker responds or accepts the login. `target` may be tried again later."""

    def __init__(self, message: str, target: Target) -> None:
        super().__init__(message)
        self.target = target


def checked_target(bootstrap_server: str, command_config: str | None) -> Target:
    """Read the properties file, and try the connection. Raises CannotConnect, which may be an Unreachable.

    Settings that are not about security are ignored, so the file of any producer or consumer will do.
    """
    servers = _LISTENER_NAME.sub("", bootstrap_server).strip(", ")
    properties: dict[str, str] = {}
    try:
        if command_config is not None:
            properties.update(read_properties(os.path.expanduser(command_config)))
        target = Target(servers, ClientSecurity.of(properties))
        asyncio.run(_try_connection(target))
    except SecurityError as error:
        raise CannotConnect(_with_quotes(f"--command-config: {error}", properties)) from None
    except ValueError as error:
        raise CannotConnect(_with_quotes(f"--bootstrap-server: {error}", properties)) from None
    except NoResponse as error:
        raise Unreachable(_with_quotes(f"{error}; {_advice(error, command_config)}", properties), target) from None
    return target


def _with_quotes(problem: str, properties: dict[str, str]) -> str:
    quotes = advice_on_quotes(properties)
    return f"{problem}; {quotes}" if quotes else problem


def _advice(error: NoResponse, command_config: str | None) -> str:
    if command_config is None:
        return "check the address, and pass --command-config FILE if the cluster needs TLS or SASL"
    if error.refused:
        return f"check the user, password and certificates in {command_config}"
    return f"check the address, and security.protocol in {command_config}"


async def _try_connection(target: Target) -> None:
    """Reach a bootstrap server, and then any broker at its advertised address, which is often wrong in a container."""
    async with Watch(target.bootstrap_servers, TIMEOUT_SECONDS, security=target.security) as watch:
        overview = await watch.overview()
    addresses = [(broker.host, broker.port) for broker in overview.brokers.values()]
    attempts = [ask_once(address, queries.overview, TIMEOUT_SECONDS, target.security) for address in addresses]
    results = await asyncio.gather(*attempts, return_exceptions=True)
    if results and all(isinstance(result, NoResponse) for result in results):
        raise Unreachable(
            f"{target.bootstrap_servers} answers, but no broker does at the address that it advertises ({results[0]}); "
            "use a listener whose advertised.listeners this machine can reach",
            target,
        )
