"""The steps of `board brokers add` and `remove`. The caller holds the drill lock, which excludes failure experiments.

`cluster.record` stores the wanted brokers and the unfinished command (`Membership`); the supervisor starts and stops processes to
match. A board of one or two brokers has one replica of each partition and one controller. With BROKERS (3) or more it has three
of both, and cannot shrink below three. Every function raises CliError if it refuses or fails, and resumes when called again.
`cluster.move_replicas` and `cluster.administer` run `tinykraft` admin commands; `cluster.snapshot_with` waits for a state.
"""

import shutil

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

from board_cli.deployment import apache_kafka, kafka_clients
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKER_IDS, BROKERS, MIN_ISR
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.queues import NAMESPACE
from board_cli.running.startup.preconditions import port_problem
from board_cli.running.startup.prepare import spread_leaders
from board_cli.scaling import controllers
from board_cli.scaling.running import WAIT_SECONDS, RunningCluster


def add(cluster: RunningCluster, *, stays_empty: bool = False) -> int:
    """Add a broker, give it its share of the replicas, and return its id."""
    layout, membership = cluster.layout, cluster.layout.membership
    if membership.removing is not None:
        raise CliError("no broker can be added now")
    broker_id = membership.adding or free_id(layout)  # An interrupted addition is resumed with its id.
    is_third = len({*membership.brokers, broker_id}) == BROKERS
    if is_third and stays_empty:
        raise CliError("the third broker cannot stay empty, because every topic gets three replicas with it; leave out --empty")
    start(cluster, broker_id, adding=broker_id)
    if is_third:
        _replicate(cluster)
    elif not stays_empty:
        cluster.move_replicas("rebalance")
    _update_services(cluster)
    cluster.record(adding=None)
    return broker_id


def free_id(layout: Layout) -> int:
    """Return an unused broker id whose ports are free. Ids above the highest in use come first, then those of removed brokers."""
    _check_not_migrated(layout)
    used_ids = layout.broker_ids
    problem = f"a board has at most {len(BROKER_IDS)}"
    free_ids = [broker_id for broker_id in BROKER_IDS if broker_id not in used_ids]
    numbers = layout.port_numbers
    for broker_id in sorted(free_ids, key=lambda broker_id: (broker_id < max(used_ids), broker_id)):
        ports = (numbers.broker_port(broker_id), numbers.controller_port(broker_id), numbers.metrics_port(broker_id))
        if (directory := layout.broker_directory(broker_id)).exists():
            problem = f"{directory} is not of a broker of this board; move it away"
        elif busy_ports := [port for port in ports if port_problem(port)]:
            problem = f"broker {broker_id} needs port {busy_ports[0]}, which is not available; stop the process that uses it"
        else:
            return broker_id
    raise CliError(f"no further broker can be added: {problem}")


def start(cluster: RunningCluster, broker_id: int, **unfinished: int) -> None:
    """Start a broker, and wait until it is unfenced. `unfinished`: fields of `Membership` to store in the same write."""
    layout, name = cluster.layout, cluster.layout.broker_name(broker_id)
    verb = "continuing with" if broker_id in layout.broker_ids else "starting"
    cluster.say(f"{verb} {name} at {layout.broker_address(broker_id)}")
    cluster.record(brokers=tuple(sorted({*layout.broker_ids, broker_id})), **unfinished)
    cluster.wait(lambda: name in (states := cluster.processes()) and states[name].status == "ready", f"{name} to start")
    cluster.snapshot_with(lambda snapshot: broker_id in snapshot.alive, f"{name} to join the cluster")


def _replicate(cluster: RunningCluster) -> None:
    """Make a board that has reached three brokers survive the loss of any one."""
    cluster.say(f"giving every topic {BROKERS} replicas")
    cluster.move_replicas("rebalance", "--replication-factor", str(BROKERS))
    controllers.promote(cluster, cluster.layout.broker_ids)  # Makes all three voters of the metadata quorum.
    # Rebalance again, because `promote` has moved leaders by restarting brokers, and a topic created meanwhile has one replica.
    cluster.move_replicas("rebalance", "--replication-factor", str(BROKERS), is_quiet=True)
    # This comes last, because a partition with the higher minimum refuses writes while its second replica catches up.
    cluster.say(f"setting min.insync.replicas to {MIN_ISR}")
    cluster.administer(
        "configs", "--alter", "--entity-type=brokers", "--entity-default", f"--add-config=min.insync.replicas={MIN_ISR}"
    )
    _raise_min_isr_of_topics(cluster)


def _raise_min_isr_of_topics(cluster: RunningCluster) -> None:
    """Raise min.insync.replicas of internal topics and task queues, whose own setting overrides the cluster's."""
    admin = AdminClient(kafka_clients.for_producer(cluster.layout.bootstrap_servers))
    entry = ConfigEntry("min.insync.replicas", str(MIN_ISR), incremental_operation=AlterConfigOpType.SET)
    try:
        topics = [topic for topic in admin.list_topics(timeout=WAIT_SECONDS).topics if topic.startswith(("__", f"{NAMESPACE}."))]
        resources = [ConfigResource(ResourceType.TOPIC, topic, incremental_configs=[entry]) for topic in topics]
        for future in admin.incremental_alter_configs(resources, request_timeout=WAIT_SECONDS).values():
            future.result()
    except KafkaException as error:
        raise CliError(f"min.insync.replicas could not be set: {error.args[0].str()}") from error


def remove(cluster: RunningCluster, broker_id: int) -> None:
    """Move a broker's replicas and its vote to others, stop it, unregister it, and delete its directory."""
    layout, name = cluster.layout, cluster.layout.broker_name(broker_id)
    check_removal(layout, broker_id)
    initial_state = cluster.snapshot_with(lambda snapshot: True, "an active controller")
    has_replicas = any(broker_id in partition.replicas for partition in initial_state.partitions.values())
    if has_replicas and layout.membership.removing is None:
        # A dry run rejects an impossible removal before it is recorded, for example if a topic has a replica on every broker.
        cluster.move_replicas("decommission", str(broker_id), "--dry-run", is_quiet=True)
    cluster.record(adding=None, removing=broker_id)
    if has_replicas:
        if broker_id not in layout.broker_ids:  # An interrupted removal stopped the broker while it still had a replica.
            start(cluster, broker_id)
        cluster.move_replicas("decommission", str(broker_id))
        cluster.say("the board takes the remaining steps itself")
    was_controller = broker_id in layout.membership.controllers
    if was_controller:
        controllers.replace_voter(cluster, broker_id)
    cluster.say(f"stopping {name}")
    cluster.record(
        brokers=tuple(node for node in layout.broker_ids if node != broker_id),
        controllers=tuple(node for node in layout.membership.controllers if node != broker_id),
    )
    cluster.wait(lambda: name not in cluster.processes(), f"{name} to stop")
    _update_services(cluster)
    fenced_state = cluster.snapshot_with(lambda snapshot: broker_id not in snapshot.unfenced, f"{name} to be fenced")
    if broker_id in fenced_state.brokers:
        cluster.move_replicas("decommission", str(broker_id), is_quiet=True)  # This unregisters the empty, stopped broker.
    cluster.snapshot_with(lambda snapshot: broker_id not in snapshot.brokers, f"{name} to be unregistered")
    if was_controller:
        spread_leaders(layout, lambda: None)  # Elects the preferred leaders, because `replace_voter` restarted brokers.
    directory = layout.broker_directory(broker_id)
    try:
        if directory.exists():
            shutil.rmtree(directory)
    except OSError as error:
        raise CliError(f"{directory} cannot be deleted ({error}); delete it yourself") from error
    cluster.record(removing=None, is_of_drill=False)


def check_removal(layout: Layout, broker_id: int) -> None:
    membership = layout.membership
    if membership.removing == broker_id:  # An interrupted removal passed these checks when it began.
        return
    _check_not_migrated(layout)
    if broker_id not in membership.brokers:
        raise CliError(f"this board has no broker {broker_id}; it has {', '.join(map(str, membership.brokers))}")
    if membership.removing is not None:
        raise CliError(f"broker {broker_id} cannot be removed now")
    if len(membership.brokers) == len(membership.controllers):  # No spare broker could take over its vote and its replicas.
        why = "it is the only one" if len(membership.brokers) == 1 else "three replicas do not fit on two brokers"
        raise CliError(f"broker {broker_id} cannot be removed: {why}; first add another with {PROGRAM} brokers add")


def _check_not_migrated(layout: Layout) -> None:
    kafka = apache_kafka.chosen(layout.data)
    if kafka is not None and kafka.brokers:
        raise CliError(f"brokers of this board are Apache Kafka; first move them back with {PROGRAM} drill move-back")


def _update_services(cluster: RunningCluster) -> None:
    """Restart each Kafka client whose bootstrap list has no present broker, or only one if the board has three or more."""
    layout = cluster.layout
    brokers = {*layout.broker_ids}
    minimum = 2 if len(brokers) >= BROKERS else 1
    for spec in layout.processes():
        if spec.is_kafka_client and len(brokers & {*cluster.processes()[spec.name].known_brokers}) < minimum:
            cluster.say(f"restarting {spec.name} with the addresses of the present brokers")
            cluster.restart(spec.name)
