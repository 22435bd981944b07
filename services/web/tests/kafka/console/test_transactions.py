"""What the console (the pages that show the Kafka cluster) says about Kafka transactions, on a real broker.

`Transacting` is a transactional producer, and `guest` a browser. LSO is the last stable offset.
"""

import re
from dataclasses import replace
from typing import Any

import pytest
from board_web.kafka.console import snapshots, transaction_pages
from page_visitor import Visitor
from tinykraft_cluster.values import Cluster, Partition, Transaction
from transacting import Transacting

TOPIC = "read_view-jobs"
PAGE = "/console/transactions"


@pytest.mark.full
def test_pages_follow_a_transaction_from_its_first_record_to_its_marker(log: Any, guest: Visitor) -> None:
    assert "열린 트랜잭션이 없습니다" in guest.get(PAGE).text  # Korean: "no open transactions"
    writer = Transacting(log.bootstrap_servers)
    # Offsets 0 and 1 are a record and its commit marker, 2 and 3 a record and its abort marker, and 4 is still open.
    writer.write(TOPIC, b"secret").commit().write(TOPIC, b"secret").abort().write(TOPIC, b"secret")
    log.write(TOPIC, b"secret")

    page = guest.get(PAGE)
    # The columns are partition, LSO, end, and records held back.
    assert f"{writer.transactional_id} Ongoing" in page.text and f"{TOPIC}-0 4 6 2" in page.text
    records = guest.get(f"/console/topics/{TOPIC}/0")
    shown = re.findall(r'<span class="outcome [^"]*">([^<]*)', records.html)
    # Korean: "open transaction", "abort marker", "aborted transaction", "commit marker", "committed transaction"
    assert shown == ["열린 트랜잭션", "중단 마커", "중단된 트랜잭션", "커밋 마커", "커밋된 트랜잭션"]
    assert "마지막 안정 오프셋은 4입니다" in records.text and "secret" not in records.html  # Korean: "the last stable offset is"
    assert '<td data-label="LSO" class="late">4</td>' in guest.get(f"/console/topics/{TOPIC}").html
    assert "LSO&nbsp;4" in guest.get(f"/console?topic={TOPIC}").html

    writer.commit()
    log.commit("a-reader", TOPIC, 6)
    assert "마지막 안정 오프셋은" not in guest.get(f"/console/topics/{TOPIC}/0").text
    assert "LSO" not in guest.get(f"/console?topic={TOPIC}").text
    # Committed offset, end and lag: the last record is a marker, which is no lag.
    assert f"{TOPIC}-0 6 7 0" in guest.get("/console/groups/a-reader").text
    # The page explains that Kafka itself writes this topic.
    assert "Kafka가" in guest.get("/console/topics/__transaction_state").text


def show(monkeypatch: pytest.MonkeyPatch, cluster: Cluster) -> None:
    """Make the pages see this cluster, at the time 100,000 ms."""
    monkeypatch.setattr(snapshots, "shown", lambda request: snapshots.Snapshot(100_000, cluster, 100_000))


def test_page_warns_of_missing_transactions_when_a_coordinator_does_not_answer(
    guest: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    show(monkeypatch, Cluster(partitions={("orders", 0): Partition("orders", 0, None, 1, (1,), ())}))
    page = guest.get(PAGE)
    # Korean: "some may be missing", "no open transactions"
    assert "빠진 것이 있을 수 있습니다" in page.text and "열린 트랜잭션이 없습니다" not in page.text


def test_only_the_oldest_of_many_transactions_are_listed(guest: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transaction_pages, "ROWS_MAX", 2)
    # Id, state, coordinator, producer id, producer epoch, start in ms, timeout in ms, partitions.
    old = Transaction("<b>old", "Ongoing", 1, 1234, 5, 88_000, 60_000, tuple(("orders", index) for index in range(13)))
    others = [replace(old, transactional_id=name, began_ms=at_ms) for name, at_ms in (("later", 101_000), ("new", 99_000))]
    show(
        monkeypatch,
        Cluster(
            transactions={transaction.transactional_id: transaction for transaction in (*others, old)}, transactions_complete=True
        ),
    )
    page = guest.get(PAGE)
    assert "&lt;b&gt;old" in page.html and "Ongoing 12초 1분 1234 5 1 orders-0" in page.text  # Korean: "12 s, 1 min"
    assert "orders-9" in page.text and "orders-10" not in page.text
    # Korean: "1 more transaction"
    assert "new Ongoing" in page.text and "later" not in page.text and "그 밖의 트랜잭션 1개" in page.text
