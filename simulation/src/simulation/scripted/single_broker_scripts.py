"""Fault scripts that crash a single simulated broker, or fill its disk, at dangerous moments.

The scripts assert nothing. `run.oracle` records what the clients were told, and checks after a restart what has survived.
"""

from simulation.disk_view import checkpoint
from simulation.oracle import RECOVERY_POINTS
from simulation.producer import Pace, Producer
from simulation.scripted.scenario import TOPIC, ScriptedScenario

TORN_BYTES = 40  # less than the header of a batch
GAP_MS = 1000  # between two pipelined batches: long enough for the broker to notice that its disk has space again


def broker_dies_after_answering(run: ScriptedScenario) -> None:
    """Kill the broker right after it has acknowledged a topic deletion and a record, and again after an offset commit."""
    [broker] = run.hosts
    run.wait_until("a topic is deleted", lambda: run.oracle.deleted)
    run.wait_for_more("acknowledged records", lambda: run.acknowledged)
    run.kill(broker)
    broker.start()
    run.wait_for_observer()  # a client checks all topics and group offsets
    run.wait_for_more("acknowledged commits", lambda: run.oracle.settled("mail", TOPIC, 0))  # "mail" is a consumer group
    run.kill(broker)
    with run.consumers_paused():
        broker.start()
        run.wait_for_observer()


def broker_dies_before_answering(run: ScriptedScenario) -> None:
    """Kill the broker before it acknowledges, so that the producer resends a batch that the log already has."""
    [broker] = run.hosts
    run.lose_an_acknowledgement(broker)
    run.kill(broker)


def broker_dies_within_a_write(run: ScriptedScenario) -> None:
    """Kill the broker with a partial batch at the end of its log, write more, and let it recover a second time."""
    [broker] = run.hosts
    run.wait_until("a segment has begun", lambda: len(run.newest_segment(broker)[1].content) > 0)
    _, segment = run.newest_segment(broker)
    segment.content += segment.content[:TORN_BYTES]
    run.kill(broker)
    broker.start()
    run.wait_for_more("acknowledged records", lambda: len(run.oracle.partition(*run.partition).acknowledged), 10)
    run.kill(broker)


def disk_is_full_for_a_first_batch(run: ScriptedScenario) -> None:
    """Refuse a new producer's first batch, and have space again for its next ones, which it sends before it hears of that."""
    [broker] = run.hosts
    topic_id, _ = run.partition
    broker.storage.capacity_bytes = 0  # so that deleting files makes no room either
    pace = Pace(records_max=4, pause_ms_max=400, long_every=300, gaps_ms=(GAP_MS,))
    producer = Producer(
        run.simulation,
        run.oracle,
        "newcomer",
        broker.name,
        topic=TOPIC,
        topic_id=topic_id,
        partitions=1,
        idempotent=True,
        depth=3,
        pace=pace,
    )
    run.producers.append(producer)
    run.wait_until("the first batch is sent", lambda: producer.unanswered)
    run.wires.part(broker.name, producer.name)  # holds back the responses
    run.let_pass(GAP_MS // 2)
    broker.storage.capacity_bytes = None
    run.let_pass(2 * GAP_MS)


def power_fails(run: ScriptedScenario) -> None:
    """Cut the power. Topics, and records below the recovery point, must survive."""
    [broker] = run.hosts

    def recovery_point() -> int:  # the offset below which the log is fsynced, by the checkpoint file that a power cut leaves
        return checkpoint(broker.storage.files(surviving=True), RECOVERY_POINTS).get((TOPIC, 0), 0)

    run.wait_until("a recovery point is on the disk", recovery_point)
    run.cut_power(broker)


def power_fails_after_a_clean_stop(run: ScriptedScenario) -> None:
    """Cut the power after a clean stop. Everything must survive."""
    [broker] = run.hosts
    run.wait_for_more("acknowledged records", lambda: run.acknowledged)
    broker.stop()
    run.wait_until("the broker has stopped", lambda: broker.broker is None)  # the host's broker process has ended
    run.cut_power(broker)


SCRIPTS = (
    broker_dies_after_answering,
    broker_dies_before_answering,
    broker_dies_within_a_write,
    disk_is_full_for_a_first_batch,
    power_fails,
    power_fails_after_a_clean_stop,
)
