"""Keeps two projects from sharing a consumer group, in which each would get only some of the partitions.

A worker's client id has the token of its group's row. A member with another token therefore belongs to another database.
"""

import logging
import re

from tinykraft_wire.client.group_members import client_ids
from tinykraft_wire.client.security import ClientSecurity, SecurityError

from servicekit.config import kafka_config
from servicekit.config.project import kafka_options
from servicekit.consuming.positions import StartRefused
from servicekit.inbox.models import ConsumerGroup

log = logging.getLogger(__name__)
TIMEOUT_SECONDS = 2.0
_CLIENT_ID = re.compile(".*-db-[0-9a-f]{8}")


def client_id(group: ConsumerGroup) -> str:
    return f"{group.name}-db-{group.token.hex[:8]}"


def refuse_shared_group(bootstrap_servers: str, group: ConsumerGroup) -> None:
    """Raise StartRefused if a worker with another database is a member of the group."""
    client_settings = {**kafka_options(), **kafka_config.for_consumer()}
    try:
        security = ClientSecurity.of({name: str(value) for name, value in client_settings.items()})
    except SecurityError as error:  # Our own Kafka client lacks some kinds of login, such as Kerberos.
        log.info("it is not checked whether another project uses the group %s: %s", group.name, error)
        return
    for member in client_ids(bootstrap_servers, security, group.name, TIMEOUT_SECONDS):
        if _CLIENT_ID.fullmatch(member) and member != client_id(group):
            raise StartRefused(
                f"the group {group.name} has the member {member}, a worker with another database, so each would get only some "
                "of the events. Give this project's group a name of its own, with SERVICE, INBOX_GROUP or `group=`, and "
                "restart the worker"
            )
