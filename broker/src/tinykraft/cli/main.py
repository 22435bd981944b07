"""`tinykraft <command>`: the commands by name; each is loaded when it is used."""

import importlib
import sys
from contextlib import nullcontext

from tinykraft import __version__
from tinykraft.cli.fast_imports import fast_imports

COMMANDS = {
    "start": "run a broker",
    "test-cluster": "run brokers for a test in any language, with an HTTP API that injects faults",
    "format": "write the identity of a log directory",
    "random-uuid": "print an id for a new cluster",
    "topics": "create, list, describe, alter and delete topics",
    "configs": "describe and alter settings of topics and brokers, SCRAM users and quotas",
    "console-producer": "send lines as records",
    "console-consumer": "print records",
    "consumer-groups": "list, describe, reset and delete groups and their offsets",
    "share-groups": "list, describe, reset and delete share groups and their offsets",
    "groups": "list groups of all types",
    "metadata-quorum": "describe the metadata quorum",
    "features": "describe, raise and lower feature levels, such as transaction.version",
    "migrate": "check whether a cluster can move to Apache Kafka, or back",
    "rebalance": "spread replicas, leaders and bytes over brokers and racks",
    "decommission": "move all replicas off a broker, and unregister it",
    "reassign-partitions": "move replicas by a JSON plan; list, verify and cancel such moves",
    "leader-election": "elect leaders: preferred replicas, or any",
    "get-offsets": "print the offsets of partitions, the latest or at a time",
    "delete-records": "delete records before an offset",
    "acls": "add, remove and list ACLs",
    "transactions": "list, describe and abort transactions",
}


def main(argv: list[str] | None = None) -> int:
    """Run one command; its exit status. A reader of its output that has gone away ends it without a word."""
    try:
        try:
            return _run(sys.argv[1:] if argv is None else argv)
        finally:
            if sys.stdout is not None:
                sys.stdout.flush()  # Here, where what the operating system says to it can still be caught.
    except BrokenPipeError:
        importlib.import_module("tinykraft.cli.options").hush_stdout()
        return 1


def _run(arguments: list[str]) -> int:
    if arguments and arguments[0] == "--version":
        print(__version__)
        return 0
    if not arguments or arguments[0] in ("-h", "--help"):
        print(_usage())
        return 0 if arguments else 1
    name = arguments[0]
    if name not in COMMANDS:
        print(f"tinykraft: unknown command {name}\n{_usage()}", file=sys.stderr)
        return 1
    with fast_imports() if name in ("start", "test-cluster") else nullcontext():
        module = importlib.import_module(module_of(name))
    status: int = module.main(arguments[1:])
    return status


def module_of(command: str) -> str:
    """Return the name of a command's module. `test-cluster` belongs to `testing`, which is a layer above this package."""
    return "tinykraft.testing.command.main" if command == "test-cluster" else f"tinykraft.cli.{command.replace('-', '_')}"


def _usage() -> str:
    lines = [f"  {name:<21}{text}" for name, text in COMMANDS.items()]
    return "\n".join(["usage: tinykraft COMMAND [options]; `tinykraft COMMAND --help` shows them", *lines])


if __name__ == "__main__":
    sys.exit(main())
