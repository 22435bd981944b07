"""Formats a test node's log directory in advance, which is needed for initial SCRAM users and for a dynamic quorum."""

import asyncio
from collections.abc import Mapping, Sequence

from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft.cli.commands.scram_options import parse_add_scram
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.real import RealClock
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.controller.scram import record_of
from tinykraft.log.log_manager import LogManager
from tinykraft.node.identity import format_directory
from tinykraft.raft.voter_set import VoterSet
from tinykraft.storage.real import RealStorage


def format_node(
    settings: Mapping[str, str], cluster_id: str | None, scram_users: Sequence[str], voters: VoterSet | None = None
) -> None:
    """Format the directory, unless it is formatted already. `scram_users` are values of `--add-scram`."""
    config, loop = BrokerConfig(SHIPPED | dict(settings)), asyncio.new_event_loop()  # SHIPPED: default settings.
    storage = RealStorage(loop.call_soon_threadsafe)
    logs = LogManager(storage, RealClock(loop), config.log_directory, lambda failure: None)
    try:
        logs.claim()  # Creates and locks the directory, and reads meta.properties into `logs.meta`.
        if logs.meta is None:
            users = [record_of(parse_add_scram(option)) for option in scram_users]
            cluster_id = cluster_id or uuid_to_base64(Randomness().uuid4())
            format_directory(logs, storage, cluster_id, config.node_id, Randomness(), users=users, voters=voters)
    finally:
        logs.release()
        loop.close()
