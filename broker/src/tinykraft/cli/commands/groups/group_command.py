"""The options and the per-group loops that `tinykraft consumer-groups` and `tinykraft share-groups` have in common."""

import argparse
import sys
from collections.abc import Callable, Sequence

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.group_offsets import with_coordinator_retries
from tinykraft.cli.commands.groups.groups_reset import SCENARIOS, Plan, export_plans, print_plans
from tinykraft.cli.failures import UsageError, check, meaning
from tinykraft.cli.options import Parser, client_settings, connect, make_parser

ACTIONS = ("list", "describe", "delete", "reset_offsets", "delete_offsets")
VIEWS = ("members", "offsets", "state")
# For each option, the actions that accept it.
FOR_ACTIONS = {
    "members": ("describe",),
    "offsets": ("describe",),
    "verbose": ("describe",),
    "state": ("describe", "list"),
    "type": ("list",),
    "topic": ("reset_offsets", "delete_offsets"),
    "all_topics": ("reset_offsets",),
    "dry_run": ("reset_offsets",),
    "execute": ("reset_offsets",),
    "export": ("reset_offsets",),
    **dict.fromkeys(SCENARIOS, ("reset_offsets",)),  # The options that choose the new offsets, such as --to-earliest.
}
NOT_EXECUTED = "WARN: No action will be performed as the --execute option is missing; pass --dry-run to silence this warning."
TIMEOUT_MS = 30_000


def group_parser(command: str, doc: str | None) -> Parser:
    parser = make_parser(command, doc)
    for name in ACTIONS:
        parser.add_argument(_option(name), action="store_true")
    parser.add_argument("--group", action="append", metavar="GROUP", help="a group; can be repeated")
    parser.add_argument("--all-groups", action="store_true")
    parser.add_argument("--topic", action="append", metavar="TOPIC[:0,1,…]", help="a topic or some partitions; can be repeated")
    parser.add_argument("--all-topics", action="store_true", help="all topics that the group has offsets for")
    parser.add_argument("--members", action="store_true", help="describe the members")
    parser.add_argument("--offsets", action="store_true", help="describe offsets and lag (default)")
    parser.add_argument(
        "--state",
        nargs="?",
        const="",
        metavar="STATES",
        help="with --describe: the state; with --list: states, or the groups in a state",
    )
    parser.add_argument("--verbose", action="store_true", help="show more details")
    parser.add_argument("--to-offset", type=int, metavar="OFFSET")
    parser.add_argument("--shift-by", type=int, metavar="N", help="shift by N records; backwards when negative")
    parser.add_argument("--to-datetime", metavar="YYYY-MM-DDThh:mm:ss.sss", help="the first record at or after this time, in UTC")
    parser.add_argument("--by-duration", metavar="PnDTnHnMnS", help="the first record of the last PnDTnHnMnS")
    parser.add_argument("--to-earliest", action="store_true")
    parser.add_argument("--to-latest", action="store_true")
    parser.add_argument("--to-current", action="store_true", help="the group's offset; without one the log end offset")
    parser.add_argument("--from-file", metavar="FILE", help="a CSV file that --export printed")
    parser.add_argument("--dry-run", action="store_true", help="only show the new offsets (default)")
    parser.add_argument("--execute", action="store_true", help="set the new offsets")
    parser.add_argument("--export", action="store_true", help="show the new offsets as CSV")
    parser.add_argument("--timeout", type=int, default=TIMEOUT_MS, metavar="MS", help=f"request time-out (default: {TIMEOUT_MS})")
    return parser


def _option(name: str) -> str:
    return f"--{name.replace('_', '-')}"


def chosen_action(options: argparse.Namespace, actions: Sequence[str]) -> str:
    """Return the action that the options select. Raises UsageError unless there is exactly one, and the other options suit it."""
    chosen = [name for name in actions if getattr(options, name) not in (None, False)]
    if len(chosen) != 1:
        raise UsageError(f"exactly one action is needed: {', '.join(map(_option, actions))}")
    _check_combination(options, chosen[0])
    return chosen[0]


def _check_combination(options: argparse.Namespace, action: str) -> None:
    """Raise UsageError if an option does not apply to the action, or a required one is missing."""
    for name, actions in FOR_ACTIONS.items():
        if getattr(options, name, None) not in (None, False) and action not in actions:
            raise UsageError(f"{_option(name)} cannot be used with {_option(action)}")
    if action in ("describe", "delete", "reset_offsets") and not options.group and not options.all_groups:
        raise UsageError(f"{_option(action)} needs --group or --all-groups")
    if options.group and options.all_groups:
        raise UsageError("--group and --all-groups cannot be used together")
    if action == "delete_offsets" and (not options.group or len(options.group) > 1 or options.all_groups or not options.topic):
        raise UsageError("--delete-offsets needs one --group and at least one --topic")
    if action == "describe":
        if sum(getattr(options, name) not in (None, False) for name in VIEWS) > 1:
            raise UsageError("--describe takes one of --members, --offsets and --state")
        if options.state:
            raise UsageError("--state takes no value with --describe")
    if action == "reset_offsets":
        _check_reset(options)


def _check_reset(options: argparse.Namespace) -> None:
    if sum(getattr(options, name) not in (None, False) for name in SCENARIOS) != 1:
        raise UsageError(f"--reset-offsets needs one of {', '.join(map(_option, SCENARIOS))}")
    if options.dry_run and options.execute:
        raise UsageError("--dry-run and --execute cannot be used together")
    if options.topic and options.all_topics:
        raise UsageError("--topic and --all-topics cannot be used together")
    if not options.topic and not options.all_topics and options.from_file is None:
        raise UsageError("--reset-offsets needs --topic or --all-topics")


def choices(text: str | None, known: tuple[str, ...], option: str) -> list[str]:
    """Parse a list such as `stable,empty` into the spellings in `known`. Raises UsageError for an unknown value."""
    by_lower = {name.lower(): name for name in known}
    found = [part.strip() for part in (text or "").split(",") if part.strip()]
    for value in found:
        if value.lower() not in by_lower:
            raise UsageError(f"{option} {value} is not supported, only {', '.join(known)}")
    return [by_lower[value.lower()] for value in found]


def perform(command: str, options: argparse.Namespace, act: Callable[[Cluster, argparse.Namespace], int]) -> int:
    """Connect to the cluster, run the action, and return its exit status. `command` is the subcommand's name."""
    if options.timeout < 1:
        raise UsageError(f"--timeout {options.timeout} is too small, at least 1 ms is needed")
    settings = {"request.timeout.ms": str(options.timeout)} | client_settings(options.command_config, [])
    with connect(options, command, settings) as cluster:
        return act(cluster, options)


def each(command: str, groups: list[str], act: Callable[[str], None]) -> int:
    """Act on each group; a failure is printed and does not stop the others. Returns the exit status."""
    failed = False
    for group in groups:
        try:
            act(group)
        except KafkaError as error:
            failed = True
            print(f"tinykraft {command}: {error.message or meaning(error.code)}", file=sys.stderr)
    return 1 if failed else 0


def reset_each(command: str, groups: list[str], options: argparse.Namespace, reset_one: Callable[[str], Plan]) -> int:
    """Call `reset_one`, which returns a group's new offsets by partition, for each group. Print them, and return the status."""
    if not options.dry_run and not options.execute:
        print(NOT_EXECUTED, file=sys.stderr)
    plans: dict[str, Plan] = {}

    def reset(group: str) -> None:
        plans[group] = reset_one(group)

    status = each(command, groups, reset)
    if options.export:
        print(export_plans(plans, with_group=len(options.group or []) != 1))
    elif plans:
        print_plans(plans)
    return status


def delete_each(
    command: str, cluster: Cluster, groups: list[str], *, check_first: Callable[[str], object] = lambda group: None
) -> int:
    kind = command.replace("-", " ")
    deleted: list[str] = []

    def delete(group: str) -> None:
        def ask() -> None:
            response = cluster.coordinator(group).ask(DeleteGroupsRequest(groups_names=[group]), DeleteGroupsResponse)
            check(response.results[0].error_code, f"Group '{group}' could not be deleted")

        check_first(group)  # It raises KafkaError to prevent the deletion.
        with_coordinator_retries(cluster, group, ask)
        deleted.append(group)

    status = each(command, groups, delete)
    names = ", ".join(f"'{group}'" for group in deleted)
    if status == 0:
        print(f"Deletion of requested {kind} ({names}) was successful.")
    elif deleted:
        print(f"\nThese {kind} were deleted successfully: {names}")
    return status
