"""The entry point of `tinykraft COMMAND`. A command's module is imported only when it runs, which keeps startup fast."""

import importlib
import sys
from contextlib import nullcontext

from tinykraft import __version__
from tinykraft.cli.fast_imports import fast_imports

# The commands with their modules (below `tinykraft`) and summaries, grouped and ordered as `--help` shows them.
GROUPS = {
    "Everyday use": {
        "start": ("cli.commands.node.start", "run a broker"),
        "topics": ("cli.commands.topics.topics", "create, list, describe, alter and delete topics"),
        "console-producer": ("cli.commands.console.console_producer", "send lines as records"),
        "console-consumer": ("cli.commands.console.console_consumer", "print records"),
        "consumer-groups": ("cli.commands.groups.consumer_groups", "list, describe, reset and delete groups and offsets"),
        "test-cluster": ("testing.command.main", "run brokers for tests in any language, with an HTTP API for faults"),
    },
    "Records, groups and transactions": {
        "get-offsets": ("cli.commands.topics.get_offsets", "print the offsets of partitions, the latest or at a time"),
        "delete-records": ("cli.commands.topics.delete_records", "delete records before an offset"),
        "groups": ("cli.commands.groups.groups", "list groups of all types"),
        "share-groups": ("cli.commands.groups.share_groups", "list, describe, reset and delete share groups and offsets"),
        "console-share-consumer": ("cli.commands.console.console_share_consumer", "print records as a member of a share group"),
        "producer-perf-test": ("cli.commands.console.producer_perf_test", "send generated records, and print their latency"),
        "transactions": ("cli.commands.transactions", "list, describe and abort transactions"),
    },
    "Settings and access": {
        "configs": ("cli.commands.settings.configs", "describe and alter topic and broker settings, SCRAM users and quotas"),
        "acls": ("cli.commands.settings.acls", "add, remove and list ACLs"),
        "features": ("cli.commands.quorum.features", "describe, raise and lower feature levels, such as transaction.version"),
    },
    "Replicas and leaders": {
        "rebalance": ("cli.commands.replicas.rebalance", "spread replicas, leaders and bytes over brokers and racks"),
        "decommission": ("cli.commands.replicas.decommission", "move all replicas off a broker, and unregister it"),
        "reassign-partitions": ("cli.commands.replicas.reassign_partitions", "move replicas by a JSON plan; verify or cancel it"),
        "leader-election": ("cli.commands.replicas.leader_election", "elect leaders: preferred replicas, or any"),
        "log-dirs": ("cli.commands.replicas.log_dirs", "print the size of each replica on each broker"),
    },
    "Cluster setup": {
        "format": ("cli.commands.node.format", "write the identity of a log directory"),
        "random-uuid": ("cli.commands.node.random_uuid", "print an id for a new cluster"),
        "metadata-quorum": ("cli.commands.quorum.metadata_quorum", "describe the metadata quorum; add or remove controllers"),
        "migrate": ("cli.commands.migrate.migrate", "check whether a cluster can move to Apache Kafka, or back"),
    },
}
COMMANDS = {name: summary for commands in GROUPS.values() for name, (_, summary) in commands.items()}


def main(argv: list[str] | None = None) -> int:
    """Run a command and return its exit status. If standard output is a closed pipe, exit silently with status 1."""
    if sys.platform == "win32":
        from tinykraft.cli.streams import prepare_output  # noqa: PLC0415 - other systems start without it

        prepare_output()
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
    # The commands that run brokers start faster if the garbage collector is paused during their imports.
    with fast_imports() if name in ("start", "test-cluster") else nullcontext():
        module = importlib.import_module(module_of(name))
    status: int = module.main(arguments[1:])
    return status


def module_of(command: str) -> str:
    """Return the name of a command's module. `test-cluster` belongs to `testing`, which is a layer above this package."""
    return next(f"tinykraft.{commands[command][0]}" for commands in GROUPS.values() if command in commands)


def _usage() -> str:
    lines = ["usage: tinykraft COMMAND [options]; `tinykraft COMMAND --help` shows them"]
    for title, commands in GROUPS.items():
        lines += ["", f"{title}:", *(f"  {name:<24}{summary}" for name, (_, summary) in commands.items())]
    return "\n".join(lines)


def _suggestion(mistyped: str) -> str | None:
    """Return a line with the most similar commands, if there are any. Names such as kafka-topics.sh are recognized too."""
    import difflib  # noqa: PLC0415 - a broker's start does not need it

    similar = difflib.get_close_matches(mistyped.lower().removeprefix("kafka-").removesuffix(".sh"), COMMANDS, n=2)
    return f"Did you mean {' or '.join(similar)}? `tinykraft --help` lists all commands." if similar else None


if __name__ == "__main__":
    sys.exit(main())
