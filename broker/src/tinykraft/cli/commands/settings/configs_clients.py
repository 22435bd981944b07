"""Describes and alters the quotas of users, client ids and IP addresses, and SCRAM passwords, for `tinykraft configs`."""

import math
from decimal import Decimal

from tinykraft_wire.client.scram import SCRAMS, SCRAMS_BY_CODE
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import alter_client_quotas as altering
from tinykraft_wire.protocol.messages import describe_client_quotas as describing
from tinykraft_wire.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    ScramCredentialDeletion,
)
from tinykraft_wire.protocol.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    UserName,
)

from tinykraft.cli.client.wire import Connection
from tinykraft.cli.commands.scram_options import upsertion
from tinykraft.cli.failures import UsageError, check

USERS, CLIENTS, IPS = "users", "clients", "ips"
DEFAULT = ""  # Names a type's default entity, whose quotas apply to all that have none of their own. Requests use None.
# Maps each entity type to a name, to DEFAULT, or to None for all entities of that type.
Entity = dict[str, str | None]
# The names of the entity types in requests, and in the output.
QUOTA_TYPES = {USERS: "user", CLIENTS: "client-id", IPS: "ip"}
SHOWN_TYPES = {"user": "user-principal", "client-id": "client-id", "ip": "ip"}
# Match types of DescribeClientQuotas.
MATCH_NAME, MATCH_DEFAULT, MATCH_ANY = 0, 1, 2


def alter(broker: Connection, entity: Entity, added: dict[str, str], deleted: list[str]) -> None:
    is_scram = [key.upper().startswith("SCRAM") for key in (*added, *deleted)]
    if not any(is_scram):
        _alter_quotas(broker, entity, added, deleted)
    elif not all(is_scram):
        raise UsageError("quotas and SCRAM passwords cannot be altered together; use one command for each")
    elif entity.keys() != {USERS} or not (user := entity[USERS]):
        raise UsageError("a SCRAM password belongs to one user: use --entity-type users --entity-name NAME")
    else:
        _alter_passwords(broker, user, added, deleted)


def describe(broker: Connection, entity: Entity) -> None:
    for entry in _quotas(broker, entity):
        names = {part.entity_type: part.entity_name for part in entry.entity}
        owners = [
            f"the default {shown}" if names[kind] is None else f"{shown} '{names[kind]}'"
            for kind, shown in SHOWN_TYPES.items()
            if kind in names
        ]
        values = ", ".join(f"{quota.key}={_as_in_java(quota.value)}" for quota in entry.values)
        print(f"Quota configs for {', '.join(owners)} are {values}")
    if entity.keys() == {USERS} and entity[USERS] != DEFAULT:
        _describe_passwords(broker, entity[USERS])


def _alter_passwords(broker: Connection, user: str, added: dict[str, str], deleted: list[str]) -> None:
    """Send one request for each mechanism, because a request may change a user only once."""
    if not all(key.upper() in SCRAMS for key in (*added, *deleted)):
        raise UsageError(f"the mechanism is not one of {', '.join(SCRAMS)}")
    deletions = [ScramCredentialDeletion(name=user, mechanism=SCRAMS[key.upper()].code) for key in deleted]
    requests = [AlterUserScramCredentialsRequest(deletions=[deletion]) for deletion in deletions]
    requests += [AlterUserScramCredentialsRequest(upsertions=[upsertion(key, text, user)]) for key, text in added.items()]
    for request in requests:
        for result in broker.ask(request, AlterUserScramCredentialsResponse).results:
            check(result.error_code, f"user '{user}'", result.error_message)


def _describe_passwords(broker: Connection, user: str | None) -> None:
    request = DescribeUserScramCredentialsRequest(users=None if user is None else [UserName(name=user)])
    response = broker.ask(request, DescribeUserScramCredentialsResponse)
    check(response.error_code, "SCRAM users", response.error_message)
    for result in sorted(response.results, key=lambda result: result.user):
        if result.error_code != ErrorCode.RESOURCE_NOT_FOUND:
            check(result.error_code, f"user '{result.user}'", result.error_message)
            infos = ", ".join(
                f"{SCRAMS_BY_CODE[credential.mechanism].name}=iterations={credential.iterations}"
                for credential in result.credential_infos
            )
            print(f"SCRAM credential configs for user-principal '{result.user}' are {infos}")


def _alter_quotas(broker: Connection, entity: Entity, added: dict[str, str], deleted: list[str]) -> None:
    if deleted:
        existing = {quota.key for entry in _quotas(broker, entity) for quota in entry.values}
        if missing := [key for key in deleted if key not in existing]:
            raise UsageError(f"Invalid config(s): {','.join(missing)}")
    operations = [altering.OpData(key=key, value=_quota(key, text)) for key, text in added.items()]
    operations += [altering.OpData(key=key, remove=True) for key in deleted]
    owners = [altering.EntityData(entity_type=QUOTA_TYPES[kind], entity_name=name or None) for kind, name in entity.items()]
    request = altering.AlterClientQuotasRequest(entries=[altering.EntryData(entity=owners, ops=operations)])
    for result in broker.ask(request, altering.AlterClientQuotasResponse).entries:
        check(result.error_code, "quotas", result.error_message)


def _quota(key: str, text: str) -> float:
    try:
        value = float(text)
    except ValueError:
        value = math.nan
    if not math.isfinite(value):
        raise UsageError(f"{key} is no SCRAM mechanism, so it is a quota, and its value must be a number")
    return value


def _quotas(broker: Connection, entity: Entity) -> list[describing.EntryData]:
    components = [
        describing.ComponentData(
            entity_type=QUOTA_TYPES[kind],
            match_type={None: MATCH_ANY, DEFAULT: MATCH_DEFAULT}.get(name, MATCH_NAME),
            match=name or None,
        )
        for kind, name in entity.items()
    ]
    request = describing.DescribeClientQuotasRequest(components=components, strict=True)
    response = broker.ask(request, describing.DescribeClientQuotasResponse)
    check(response.error_code, "quotas", response.error_message)
    return response.entries or []


def _as_in_java(value: float) -> str:
    """Format a number like Java's ``Double.toString``, as in 1048576.0 and 1.048576E7."""
    if value == 0 or 1e-3 <= abs(value) < 1e7 or not math.isfinite(value):
        return repr(value)
    digits, _, exponent = f"{Decimal(repr(value)).normalize():E}".partition("E")
    return f"{digits if '.' in digits else f'{digits}.0'}E{int(exponent)}"
