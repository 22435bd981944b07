"""`tinykraft reassign-partitions`: move replicas by a JSON plan, with the options and the output of kafka-reassign-partitions.sh.

`tinykraft rebalance` and `tinykraft decommission` need no such file. Not supported: choosing among several log directories.
"""

import argparse
from collections.abc import Collection, Iterable, Mapping, Sized

from tinykraft.cli import risks
from tinykraft.cli.balancing.layout import read_layout
from tinykraft.cli.balancing.planner import Assignment, plan
from tinykraft.cli.client import reassignments, throttles
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.reassignments import Move, by_topic, joined, log_directories, name_of, partition_states, replica_sizes
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.commands.replicas import reassignment_file
from tinykraft.cli.commands.replicas.reassignment_file import Replica, format_assignment
from tinykraft.cli.failures import Failure, UsageError
from tinykraft.cli.options import Parser, at_least, client_settings, connect, make_parser, run
from tinykraft.metadata.image import BROKER_RESOURCE

FILE = "--reassignment-json-file"
# The options that each action needs, and those that it also takes.
OPTIONS = {
    "generate": (["--topics-to-move-json-file", "--broker-list"], ["--disable-rack-aware"]),
    "execute": (
        [FILE],
        ["--additional", "--throttle", "--replica-alter-log-dirs-throttle", "--timeout", "--disallow-replication-factor-change"],
    ),
    "verify": ([FILE], ["--preserve-throttles"]),
    "cancel": ([FILE], ["--preserve-throttles", "--timeout", "--bootstrap-controller"]),
    "list": ([], ["--bootstrap-controller"]),
}
NO_THROTTLE = (None, -1)  # The option is absent, or -1.


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser("reassign-partitions", __doc__, controllers=True)
    actions = parser.add_mutually_exclusive_group(required=True)
    for action, text in {
        "generate": "propose an assignment, and change nothing",
        "execute": "start the reassignments of a file",
        "verify": "show whether they are complete, and then remove the throttles",
        "cancel": "cancel them, and remove the throttles",
        "list": "show all reassignments in progress",
    }.items():
        actions.add_argument(f"--{action}", dest="action", action="store_const", const=action, help=text)
    parser.add_argument(FILE, metavar="FILE", help=reassignment_file.FORMAT)
    parser.add_argument("--topics-to-move-json-file", metavar="FILE", help=f"with --generate: {reassignment_file.TOPICS_FORMAT}")
    parser.add_argument("--broker-list", type=_broker_list, metavar="ID[,…]", help="with --generate: the brokers to use")
    parser.add_argument("--throttle", type=at_least(-1), metavar="BYTES", help="bytes per second that each broker may copy")
    parser.add_argument("--replica-alter-log-dirs-throttle", type=at_least(-1), metavar="BYTES", help="the same within a broker")
    parser.add_argument(
        "--timeout", type=at_least(0), metavar="MS", help="has no effect: it is for moves between log directories"
    )
    for flag, text in {
        "--disable-rack-aware": "with --generate: ignore racks",
        "--additional": "execute although reassignments are in progress, also to change their throttle",
        "--disallow-replication-factor-change": "with --execute: refuse another number of replicas",
        "--preserve-throttles": "with --verify and --cancel: keep the throttles",
    }.items():
        parser.add_argument(flag, action="store_true", default=None, help=text)
    return parser


def _broker_list(text: str) -> list[int]:
    brokers = [at_least(0)(part.strip()) for part in text.split(",")]
    if len(set(brokers)) < len(brokers):
        raise argparse.ArgumentTypeError(f"{text} contains duplicate entries")
    return brokers


def _run(options: argparse.Namespace) -> int:
    needed, optional = OPTIONS[options.action]
    for option in sorted({option for groups in OPTIONS.values() for group in groups for option in group}):
        given = getattr(options, option[2:].replace("-", "_")) is not None
        if option in needed and not given:
            raise UsageError(f"--{options.action} needs {option}")
        if given and option not in (*needed, *optional):
            raise UsageError(f"{option} cannot be used with --{options.action}")
    action = {"generate": _generate, "execute": _execute, "verify": _verify, "cancel": _cancel, "list": _list}[options.action]
    with connect(options, "reassign-partitions", client_settings(options.command_config, [])) as cluster:
        action(cluster, options)
    return 0


def _generate(cluster: Cluster, options: argparse.Namespace) -> None:
    """Print a proposal from the planner of `rebalance`, which copies few replicas. Kafka's tool places every partition anew."""
    layout = read_layout(cluster, reassignment_file.read_topics(options.topics_to_move_json_file))
    _check_brokers(cluster, options.broker_list)
    brokers = [broker for broker in layout.brokers if broker.id in options.broker_list]
    if options.disable_rack_aware:
        brokers = [broker._replace(rack=None) for broker in brokers]
    if len({broker.rack is None for broker in brokers}) > 1:
        raise Failure("Not all brokers have rack information. Add --disable-rack-aware to ignore racks.")
    current = {partition.key: partition.replicas for partition in layout.partitions}
    proposed = current | plan(brokers, layout.partitions)
    print(f"Current partition replica assignment\n{_with_directories(cluster, current)}\n")
    print(f"Proposed partition reassignment configuration\n{format_assignment(proposed, {})}")


def _execute(cluster: Cluster, options: argparse.Namespace) -> None:
    """Validate the file's plan, print the current assignment for a rollback, set the throttles, and start the moves."""
    targets, directories = reassignment_file.read_assignment(options.reassignment_json_file)
    _check_targets(targets)
    moves = reassignments.list_moves(cluster.any())
    if moves and not options.additional:
        raise Failure("Cannot execute because there is an existing partition assignment. Wait for it, or add --additional.")
    _check_brokers(cluster, {broker for replicas in targets.values() for broker in replicas})
    _check_directories(cluster, directories)
    states = partition_states(cluster, by_topic(targets), must_exist=True)
    if missing := [name_of(key) for key in targets if key not in states]:
        raise Failure(f"Unable to find partition: {', '.join(missing)}")
    current = {key: tuple(states[key].replica_nodes) for key in targets}
    # The controller would refuse these too, but only after the throttle is set and the other partitions have begun to move.
    reassignments.check_may_reassign(cluster.any())
    if options.disallow_replication_factor_change:
        _check_factors({key: moves[key].target if key in moves else current[key] for key in targets}, targets)
    print(f"Current partition replica assignment\n\n{_with_directories(cluster, current)}\n")
    print(f"Save this to use as the {FILE} option during rollback")
    found = risks.checked(risks.of_reassignments(cluster, cluster.any(), targets, moves))  # Warnings, judged before the change.
    rate, directory_rate = options.throttle, options.replica_alter_log_dirs_throttle
    if rate not in NO_THROTTLE or directory_rate not in NO_THROTTLE:
        print("Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.")
    if rate not in NO_THROTTLE:
        moves |= {key: Move.between(moves[key].sources if key in moves else current[key], targets[key]) for key in targets}
        throttles.set_throttle(cluster, moves, rate)
        print(f"The inter-broker throttle limit was set to {rate} B/s")
    if directory_rate not in NO_THROTTLE:
        throttles.alter_brokers(cluster, _brokers_of(directories), {throttles.LOG_DIRECTORY_RATE: str(directory_rate)})
        print(f"The replica-alter-dir throttle limit was set to {directory_rate} B/s")
    refused = reassignments.reassign(cluster.any(), targets, same_factor=bool(options.disallow_replication_factor_change))
    risks.warn(found if len(refused) < len(targets) else ())  # Warn only if some move has started.
    if refused:
        raise Failure("\n".join(["Error reassigning partition(s):", *refused]))
    print(f"Successfully started partition reassignment{_plural(targets)} for {joined(map(name_of, targets))}")


def _verify(cluster: Cluster, options: argparse.Namespace) -> None:
    targets, directories = reassignment_file.read_assignment(options.reassignment_json_file)
    moves = reassignments.list_moves(cluster.any())
    current = {key: tuple(state.replica_nodes) for key, state in partition_states(cluster, by_topic(targets)).items()}
    print("Status of partition reassignment:")
    for key, target in targets.items():
        if key in moves or current.get(key) == target:
            print(f"Reassignment of partition {name_of(key)} is {'still in progress' if key in moves else 'completed'}.")
        else:
            difference = f"replica set is {joined(current.get(key, ()))} rather than {joined(target)}"
            print(f"There is no active reassignment of partition {name_of(key)}, but {difference}.")
    actual = _directories(cluster, _brokers_of(directories))
    print("\n".join(_directory_status(replica, actual.get(replica), wanted) for replica, wanted in sorted(directories.items())))
    if not moves:
        _clear_throttles(cluster, options, targets)


def _cancel(cluster: Cluster, options: argparse.Namespace) -> None:
    targets, _ = reassignment_file.read_assignment(options.reassignment_json_file)
    node = _node(cluster, options)
    moves = reassignments.list_moves(node)
    active = dict.fromkeys(sorted(targets.keys() & moves.keys()))  # A target of None cancels the reassignment.
    found = risks.checked(risks.of_reassignments(cluster, node, active, moves, has_metadata=not options.bootstrap_controller))
    refused = reassignments.reassign(node, active)
    risks.warn(found if len(refused) < len(active) else ())
    if refused:
        raise Failure("\n".join([f"Error cancelling partition reassignment{_plural(refused)} for:", *refused]))
    if active:
        print(f"Successfully cancelled partition reassignment{_plural(active)} for: {joined(map(name_of, active))}")
    else:
        print("None of the specified partition reassignments are active.")
    print("None of the specified partition moves are active.")
    _clear_throttles(cluster, options, targets)


def _list(cluster: Cluster, options: argparse.Namespace) -> None:
    moves = reassignments.list_moves(_node(cluster, options))
    print("Current partition reassignments:" if moves else "No partition reassignments found.")
    for key, move in sorted(moves.items()):
        print(f"{name_of(key)}:", *(f"{field}: {joined(brokers)}." for field, brokers in move._asdict().items() if brokers))


def _node(cluster: Cluster, options: argparse.Namespace) -> Connection:
    return cluster.active_controller() if options.bootstrap_controller else cluster.any()


def _clear_throttles(cluster: Cluster, options: argparse.Namespace, targets: Assignment) -> None:
    if options.preserve_throttles:
        return
    rates = dict.fromkeys([*throttles.RATES, throttles.LOG_DIRECTORY_RATE])  # A value of None deletes the setting.
    if options.bootstrap_controller:
        # A controller does not list the brokers, so clear only the plan's. A rate left elsewhere applies to no replica.
        brokers = sorted({broker for replicas in targets.values() for broker in replicas})
        throttles.alter(cluster.active_controller(), BROKER_RESOURCE, dict.fromkeys(map(str, brokers), rates))
    else:
        brokers = cluster.node_ids()
        throttles.alter_brokers(cluster, brokers, rates)
    print(f"Clearing broker-level throttles on broker{_plural(brokers)} {joined(brokers)}")
    topics, lists = by_topic(targets), dict.fromkeys([throttles.LEADERS, throttles.FOLLOWERS])
    print(f"Clearing topic-level throttles on topic{_plural(topics)} {joined(topics)}")
    throttles.alter_topics(_node(cluster, options), dict.fromkeys(topics, lists))


def _check_targets(targets: Assignment) -> None:
    if not targets:
        raise UsageError("Partition reassignment list cannot be empty")
    for key, replicas in targets.items():
        if not replicas:
            raise UsageError(f"Partition replica list cannot be empty: {name_of(key)}")
        if len(set(replicas)) < len(replicas):
            raise UsageError(f"Partition replica lists may not contain duplicate entries: {name_of(key)} has {joined(replicas)}")


def _check_factors(current: Assignment, targets: Assignment) -> None:
    refused = [
        f"{name_of(key)}: The replication factor is changed from {len(current[key])} to {len(target)}"
        for key, target in sorted(targets.items())
        if len(target) != len(current[key])
    ]
    if refused:
        raise Failure("\n".join(["Error reassigning partition(s):", *refused]))


def _check_brokers(cluster: Cluster, brokers: Collection[int]) -> None:
    running = cluster.node_ids()
    if unknown := sorted(set(brokers).difference(running)):
        raise Failure(f"Unknown broker id {joined(unknown)}; the running brokers are {joined(running)}")


def _plural(things: Sized) -> str:
    return "" if len(things) == 1 else "s"


# Log directories. The rollback file that --execute prints names them, so a plan may name a broker's only directory.


def _check_directories(cluster: Cluster, directories: Mapping[Replica, str]) -> None:
    paths = {broker: [directory.log_dir for directory in log_directories(cluster, broker)] for broker in _brokers_of(directories)}
    for (broker, topic, index), wanted in directories.items():
        if paths[broker] != [wanted]:
            raise UsageError(
                f"{topic}-{index} names the log directory {wanted}, and broker {broker} has {joined(paths[broker])}. "
                'Choosing a log directory is not supported: write "any"'
            )


def _brokers_of(replicas: Iterable[Replica]) -> set[int]:
    return {broker for broker, _, _ in replicas}


def _directories(cluster: Cluster, brokers: set[int]) -> dict[Replica, str]:
    return {
        (broker, *key): directory.log_dir
        for broker in brokers.intersection(cluster.node_ids())
        for directory in log_directories(cluster, broker)
        for key in replica_sizes([directory])
    }


def _with_directories(cluster: Cluster, assignment: Assignment) -> str:
    brokers = {broker for replicas in assignment.values() for broker in replicas}
    return format_assignment(assignment, _directories(cluster, brokers))


def _directory_status(replica: Replica, actual: str | None, wanted: str) -> str:
    broker, name = replica[0], name_of(replica[1:])
    if actual == wanted:
        return f"Reassignment of replica {name}-{broker} completed successfully."
    if actual is None:
        return f"Partition {name} cannot be found in any live log directory on broker {broker}."
    return f"Partition {name} on broker {broker} is not being moved from log dir {actual} to {wanted}."
