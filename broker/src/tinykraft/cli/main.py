"""The entry point of `tinykraft COMMAND`. A command's module is imported only when it runs, which keeps startup fast."""

import importlib
import sys
from contextlib import nullcontext

from tinykraft import __version__
from tinykraft.cli.fast_imports import fast_imports

# The commands with their summaries, grouped and ordered as `--help` shows them.
GROUPS = {
    "Everyday use": {
        "start": "run a broker",
        "topics": "create, list, describe, alter and delete topics",
        "console-producer": "send lines as records",
        "console-consumer": "print records",
        "consumer-groups": "list, describe, reset and delete groups and their offsets",
        "test-cluster": "run brokers for a test in any language, with an HTTP API that injects faults",
    },
    "Records, groups and transactions": {
        "get-offsets": "print the offsets of partitions, the latest or at a time",
        "delete-records": "delete records before an offset",
        "groups": "list groups of all types",
        "share-groups": "list, describe, reset and delete share groups and their offsets",
        "transactions": "list, describe and abort transactions",
    },
    "Settings and access": {
        "configs": "describe and alter settings of topics and brokers, SCRAM users and quotas",
        "acls": "add, remove and list ACLs",
        "features": "describe, raise and lower feature levels, such as transaction.version",
    },
    "Replicas and leaders": {
        "rebalance": "spread replicas, leaders and bytes over brokers and racks",
        "decommission": "move all replicas off a broker, and unregister it",
        "reassign-partitions": "move replicas by a JSON plan; list, verify and cancel such moves",
        "leader-election": "elect leaders: preferred replicas, or any",
    },
    "Cluster setup": {
        "format": "write the identity of a log directory",
        "random-uuid": "print an id for a new cluster",
        "metadata-quorum": "describe the metadata quorum, and add or remove controllers",
        "migrate": "check whether a cluster can move to Apache Kafka, or back",
    },
}
COMMANDS = {name: summary for commands in GROUPS.values() for name, summary in commands.items()}


def main(argv: list[str] | None = None) -> int:
    """Run a command and return its exit status. If standard output is a closed pipe, exit silently with status 1."""
    try:
        try:
            return _run(sys.argv[1:] if argv is None else argv)
        finally:
            if sys.stdout is not None:
                sys.stdout.flush()  # Flush now, because a BrokenPipeError at exit could not be caught.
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
        print(f"tinykraft: unknown command {name}\n{_suggestion(name) or _usage()}", file=sys.stderr)
        return 1
    with fast_imports() if name in ("start", "test-cluster") else nullcontext():
        module = importlib.import_module(module_of(name))
    status: int = module.main(arguments[1:])
    return status


def module_of(command: str) -> str:
    """Return the name of a command's module. `test-cluster` belongs to `testing`, which is a layer above this package."""
    return "tinykraft.testing.command.main" if command == "test-cluster" else f"tinykraft.cli.{command.replace('-', '_')}"


def _usage() -> str:
    lines = ["usage: tinykraft COMMAND [options]; `tinykraft COMMAND --help` shows them"]
    for title, commands in GROUPS.items():
        lines += ["", f"{title}:", *(f"  {name:<21}{summary}" for name, summary in commands.items())]
    return "\n".join(lines)


def _suggestion(mistyped: str) -> str | None:
    """Return a line with the most similar commands, if there are any. Names such as kafka-topics.sh are recognized too."""
    import difflib  # noqa: PLC0415 - a broker's start does not need it

    similar = difflib.get_close_matches(mistyped.lower().removeprefix("kafka-").removesuffix(".sh"), COMMANDS, n=2)
    return f"Did you mean {' or '.join(similar)}? `tinykraft --help` lists all commands." if similar else None


if __name__ == "__main__":
    sys.exit(main())
