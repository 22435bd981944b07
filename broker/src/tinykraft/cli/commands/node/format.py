"""`tinykraft format -t CLUSTER_ID -c server.properties`: write the identity of a log directory, as kafka-storage.sh does."""

import argparse
import asyncio
import os
import sys

from tinykraft_wire.protocol.errors import KafkaError

from tinykraft.cli.commands.feature_options import first_levels
from tinykraft.cli.commands.node.bootstrap_server import check_bootstrap_server
from tinykraft.cli.commands.node.initial_voters import add_options, initial_voters
from tinykraft.cli.commands.node.start import load_config, prepare_directory
from tinykraft.cli.commands.scram_options import EXAMPLE, parse_add_scram
from tinykraft.cli.failures import UsageError
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.real import RealClock
from tinykraft.config import ConfigError
from tinykraft.config.sources import foreign
from tinykraft.controller.scram import SCRAM_SINCE, record_of
from tinykraft.log.log_manager import LogManager
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft.metadata.records import METADATA_VERSION_FEATURE
from tinykraft.metadata.releases import RELEASES
from tinykraft.node.identity import format_directory
from tinykraft.storage.real import RealStorage


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="tinykraft format", description=__doc__)
    parser.add_argument("-t", "--cluster-id", required=True, help="any text, such as an id from `tinykraft random-uuid`")
    parser.add_argument("-c", "--config", help="server.properties")
    parser.add_argument(
        "--override", action="append", default=[], metavar="KEY=VALUE", help="a setting that overrides all other sources"
    )
    parser.add_argument(
        "-g", "--ignore-formatted", action="store_true", help="exit successfully if the directory is already formatted"
    )
    add_options(parser)
    parser.add_argument(
        "-r", "--release-version", help="a new cluster begins with the feature levels of this release, such as 4.1"
    )
    parser.add_argument("-f", "--feature", action="append", default=[], metavar="NAME=LEVEL", help="and with this level")
    parser.add_argument(
        "-S",
        "--add-scram",
        action="append",
        default=[],
        metavar="USER",
        help=f"a first user, as '{EXAMPLE}'; give it to every node",
    )
    return parser


def _warn(line: str) -> None:
    print(f"tinykraft format: warning: {line}", file=sys.stderr)


# Writes the cluster id, the node id, and any initial feature levels, SCRAM users and quorum voters to the log directory.
def main(argv: list[str]) -> int:
    options = _parser().parse_args(argv)
    loop = asyncio.new_event_loop()  # It never runs; the storage and the clock only need one to be constructed.
    storage = RealStorage(loop.call_soon_threadsafe)
    try:
        chosen = options.release_version is not None or options.feature
        levels = first_levels(options.release_version, options.feature) if chosen else None
        users = [record_of(parse_add_scram(option)) for option in options.add_scram]
        if users and levels is not None and levels[METADATA_VERSION_FEATURE] < SCRAM_SINCE:
            raise UsageError(f"--add-scram needs {METADATA_VERSION_FEATURE} {RELEASES[SCRAM_SINCE]} or later")
        config = load_config(options.config, options.override)
        check_bootstrap_server(config)  # Finds out whether the node joins a quorum, or only names itself.
        prepare_directory(config, _warn)
        randomness = Randomness()
        # Skip the quorum checks for a formatted directory, so that a script that formats at every start survives quorum changes.
        is_skipped = options.ignore_formatted and storage.exists(f"{config.log_directory}/{MetaProperties.FILE}")
        voters = None if is_skipped else initial_voters(options, config, randomness.uuid4())
        for line in [*foreign(os.environ), *config.without_effect(), *config.doubtful_paths(windows=os.name == "nt")]:
            _warn(line)
        logs = LogManager(storage, RealClock(loop), config.log_directory, lambda failure: None)
        logs.claim()  # Creates and locks the directory, and reads an existing meta.properties into `logs.meta`.
        try:
            if logs.meta is not None and options.ignore_formatted:
                print(f"{config.log_directory} is already formatted for cluster {logs.meta.cluster_id}")
                return 0
            format_directory(
                logs, storage, options.cluster_id, config.node_id, randomness, levels=levels, users=users, voters=voters
            )
        finally:
            logs.release()
    except (ConfigError, DirectoryError, KafkaError, OSError, UsageError) as error:
        print(f"tinykraft format: {error}", file=sys.stderr)
        return 1
    finally:
        loop.close()
    print(f"Formatting {config.log_directory} with cluster id {options.cluster_id}.")
    return 0
