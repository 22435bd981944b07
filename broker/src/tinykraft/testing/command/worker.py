"""Starts the cluster and the HTTP control API of `tinykraft test-cluster`, and prints their addresses as one line of JSON.

The command gives tests in any language a throwaway Kafka cluster. This module runs in a forked child, which `supervisor` kills.
"""

import argparse
import os
import threading
import warnings
from pathlib import Path

from tinykraft_wire.macos import raise_open_files_limit

from tinykraft.cli.options import key_values
from tinykraft.testing.cluster import Cluster
from tinykraft.testing.command.cluster_calls import ClusterCalls, client_fields
from tinykraft.testing.command.fault_calls import FaultCalls
from tinykraft.testing.command.node_calls import NodeCalls, check_nodes, show_warnings
from tinykraft.testing.command.routing import EXPECTED, explain, to_json
from tinykraft.testing.command.server import ControlServer
from tinykraft.testing.command.supervisor import say
from tinykraft.testing.security import Security

DEFAULT_SETTINGS = {"sasl.scram.strict.enable": "true"}  # Refuse the SCRAM logins that Apache Kafka 4 refuses.


def start(options: argparse.Namespace, directory: Path) -> bool:
    """Start the cluster, and return whether that succeeded. If not, the reason is written to standard error."""
    raise_open_files_limit()  # for the proxies of --partitionable
    # Silence Python's warnings from `Cluster`, because `show_warnings` repeats them from the nodes' logs.
    warnings.showwarning = lambda *_, **__: None
    # The nodes run with `python -m`, which would import a file such as queue.py from the user's working directory.
    os.environ["PYTHONSAFEPATH"] = "1"
    try:
        print(to_json(_start(options, directory)), flush=True)  # noqa: T201 - the command's output
    except BrokenPipeError:
        say("ended, because its standard output was closed; read one line from it")
    except EXPECTED as error:
        say(explain(error))
    else:
        return True
    return False


def _start(options: argparse.Namespace, directory: Path) -> dict[str, object]:
    settings = DEFAULT_SETTINGS | key_values(options.setting, "--setting")
    check_nodes(options.brokers + options.controllers, settings)
    if options.dynamic_quorum is None:
        # The initial nodes can be removed only from a dynamic quorum (KIP-853). A single broker starts faster with a static one.
        options.dynamic_quorum = options.brokers > 1 and not options.partitionable
    cluster = Cluster(
        options.brokers,
        settings,
        directory,
        partitionable=options.partitionable,
        security=_security(options),
        controllers=options.controllers,
        dynamic_quorum=options.dynamic_quorum,
        racks=options.racks,
        port=options.port,
    )
    faults = FaultCalls(cluster.faults().__enter__())
    cluster.__enter__()  # Neither context is ever exited: the supervisor kills all processes and removes the directory.
    if options.brokers == 2 and not options.controllers:
        say("warning: two brokers cannot fail over, since one is no majority of the controllers; for that, use --brokers 3")
    show_warnings(cluster.brokers.values())
    nodes = NodeCalls(cluster, partitionable=options.partitionable)
    calls = ClusterCalls(cluster, nodes, faults)
    calls.wait_until_in_sync()
    for topic in options.topic:
        calls.create_topic(**topic)
    server = ControlServer(nodes.routes() | calls.routes() | faults.routes())
    threading.Thread(target=server.serve_forever, name="control").start()
    return client_fields(cluster.client()) | {"control_url": server.url, "token": server.token, "directory": directory}


def _security(options: argparse.Namespace) -> Security | None:
    if options.security is None:
        if options.mechanism or options.user or options.password:
            raise ValueError("--mechanism, --user and --password need --security, such as --security SASL_PLAINTEXT")
        return None
    users: dict[str, list[str]] = {}
    for text in options.user:
        name, _, rights = text.partition("=")
        users.setdefault(name, []).append(rights)
    return Security(
        options.security, options.mechanism, users=users or None, passwords=key_values(options.password, "--password")
    )
