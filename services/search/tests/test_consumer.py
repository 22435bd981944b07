"""The search worker's consumer against a real broker: first start, rebuilds, dead letters, and a replaced or truncated log.

`post` builds a (history, creation event) pair, and `publish` sends events to the broker. "서울" (Seoul) and "부산" (Busan) are
search terms.

SHAPE is the version of the index's format, and NEXT the tables that a rebuild fills.
"""

import io
import json
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from django.core.management import CommandError, call_command
from django.db import connection
from django.test import Client
from reading_suite import consuming
from repeats import either_database
from search import consumers, rebuilding
from search.doubts import DoubtWatch
from search.indexing import make_consumer
from search.tables import NEXT, SHAPE
from searching import PARTITIONS, Index, post
from service_suite import bearer
from servicekit.consuming.positions import Step
from servicekit.outbox import log_checks
from waiting import wait_until

pytestmark = pytest.mark.ci
Publish = Callable[..., None]


@pytest.fixture(autouse=True)
def _broker(bootstrap_servers: str, settings) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = bootstrap_servers


@pytest.fixture
def prompt_assignment(bootstrap_servers: str) -> None:
    """Let the broker assign partitions at every join, as a board's own broker does.

    By default, a consumer that joins again within a second gets its partitions only with its next heartbeat, 5 s later.
    """
    entry = ConfigEntry("consumer.assignment.interval.ms", "0", incremental_operation=AlterConfigOpType.SET)
    group = ConfigResource(ResourceType.GROUP, consumers.group.name, incremental_configs=[entry])
    admin = AdminClient({"bootstrap.servers": bootstrap_servers})
    admin.incremental_alter_configs([group])[group].result(30)


@contextmanager
def worker() -> Iterator[None]:
    """Run the consumer in a thread during the block, and then wait until it reports no problem."""
    consumer = make_consumer()
    run = consumer.run

    def run_and_close(stop) -> None:
        try:
            run(stop)
        finally:
            connection.close()

    consumer.run = run_and_close
    with consuming(consumer):
        yield
        wait_until(lambda: consumer.problem() is None, "a consumer without a problem")


def wait_for_exactly(index: Index, *ids: str) -> None:
    wait_until(
        lambda: sorted(entry["comment_id"] or entry["article_id"] for entry in index.entries()) == sorted(ids), f"only {ids}"
    )


def rebuild(*options: str) -> dict[str, object]:
    call_command("rebuild", "--json", *options, stdout=(output := io.StringIO()))
    return json.loads(output.getvalue().splitlines()[-1])


@pytest.mark.full
def test_consumer_reads_from_the_beginning_and_continues_after_a_rebuild(index: Index, publish: Publish) -> None:
    (kept, created), (gone, other) = post("서울"), post("서울")
    publish(created, other, kept.like(), kept.comment(), gone.delete())
    with worker():
        wait_for_exactly(index, kept.article_id, "1001")
        wait_until(lambda: index.ask("없음")["index"]["state"] == "current", "the end of the log")
        index.write("only the index has this")
        assert rebuild() == {"records": 5, "left_out": []}
        assert (index.found("서울"), index.found("index")) == ([kept.article_id], [])
        later, event = post("부산")
        publish(event, kept.hide())
        wait_for_exactly(index, later.article_id)
    assert not [name for name in connection.introspection.table_names() if name.startswith(("next_", "former_"))]


@pytest.mark.full
@either_database
def test_one_failing_event_of_a_batch_is_a_dead_letter_and_can_be_replayed(index: Index, publish: Publish, monkeypatch) -> None:
    article, created = post("서울")
    publish(created, article.update(title="부산"), article.like(), article.comment())
    with monkeypatch.context() as patch:
        patch.setitem(consumers.group.handlers, "article.updated", lambda entries, event: 1 / 0)
        with worker():
            wait_until(lambda: sum(index.indexing.store.begin(PARTITIONS).values()) == 4, "all records")  # The stored offsets.
    index.take()  # Without events, this only marks the index as caught up.
    assert (index.found("서울"), index.found("댓글")) == ([article.article_id], ["1001"])
    # The partition with the article's three events. The failed edit is the second.
    ((topic, number),) = (key for key, offset in index.indexing.store.begin(PARTITIONS).items() if offset == 3)
    address = {"topic": topic, "partition": number, "offset": 1}
    assert Client().post("/v1/replays", address, "application/json", headers=bearer(1, staff=True)).status_code == 200
    assert index.found("부산") == [article.article_id]


@pytest.mark.full
@pytest.mark.usefixtures("prompt_assignment")
@pytest.mark.parametrize("how", ["of another log", "newer than the log", "older than a cut"])
@either_database
def test_index_that_does_not_match_the_log_is_rebuilt(index: Index, publish: Publish, bootstrap_servers: str, how: str) -> None:
    index.write("its deletion is not in this log")
    store, first = index.indexing.store, PARTITIONS[0]
    if how == "of another log":
        store.bind(Step(*first, 0, 0), "another id")  # The offset belongs to a topic with another id.
    else:
        store.skip(Step(*first, 0, 1 if how == "older than a cut" else 50))
    if how == "older than a cut":
        producer, admin = (client({"bootstrap.servers": bootstrap_servers}) for client in (Producer, AdminClient))
        for _ in range(3):
            producer.produce(first[0], b"{}", partition=first[1])
        assert producer.flush(30) == 0
        for future in admin.delete_records([TopicPartition(*first, 3)]).values():
            future.result(30)
    article, event = post("서울")
    publish(event)
    with worker():
        wait_for_exactly(index, article.article_id)


@either_database
def test_worker_rebuilds_an_index_in_an_older_format(index: Index, publish: Publish, monkeypatch) -> None:
    index.write("only the old index has this")
    article, event = post("서울")
    publish(event)
    for module in ("tables", "positions"):
        monkeypatch.setattr(f"search.{module}.SHAPE", SHAPE + 1)
    with worker():
        wait_for_exactly(index, article.article_id)


@pytest.mark.full
@either_database
def test_rebuild_from_an_incomplete_log_fails_and_keeps_the_index(index: Index) -> None:
    article = index.write("서울")
    index.indexing.store.skip(Step(*PARTITIONS[0], 0, 50))
    with pytest.raises(CommandError, match="ends at offset 0, and the projection has read it up to 50"):
        rebuild()
    assert index.found("서울") == [article.article_id]
    # The tables that a killed rebuild has left do not block the next one.
    with NEXT.engine.writing():
        NEXT.create()
    assert (rebuild("--republished")["records"], index.found("서울")) == (0, [])


@pytest.mark.full
@either_database
def test_index_that_started_over_is_trusted_once_it_has_read_a_complete_log(index: Index, publish: Publish, monkeypatch) -> None:
    store, silent = index.indexing.store, ["board/article"]
    monkeypatch.setattr(log_checks, "ask", lambda sources, doubt: silent)
    monkeypatch.setattr("servicekit.consuming.log_ends.TIMEOUT_SECONDS", 2.0)

    def state() -> str:
        index.take()  # Without events, this only marks the index as caught up.
        DoubtWatch().run_once(threading.Event())
        return str(index.ask("없음")["index"]["state"])

    store.start_over()
    former_doubt = store.doubt()
    store.start_over()
    store.end_doubt(former_doubt)
    assert state() == "building"
    with pytest.raises(CommandError, match="have not yet found it complete"):
        rebuild()
    article, repair = post("서울")
    publish(repair)
    silent.clear()
    assert state() == "building"
    with worker():
        wait_for_exactly(index, article.article_id)
    assert state() == "current"


def test_second_concurrent_rebuild_is_rejected(index: Index) -> None:
    def other() -> None:
        try:
            rebuild()
        finally:
            connection.close()

    with (
        rebuilding.rebuild_lock(0),
        ThreadPoolExecutor() as pool,
        pytest.raises(CommandError, match="another rebuild is running"),
    ):
        pool.submit(other).result()
