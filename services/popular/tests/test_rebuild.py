"""`manage.py rebuild` reads the log from a real broker, and produces the same data in Valkey as the live consumer did.

`wait_until_taken` waits until so many records are consumed.
"""

from io import StringIO

import pytest
from django.core.management import CommandError, call_command
from event_histories import BEGIN, History
from popular.projection import SHAPE
from reading_suite import consuming, contents, ranked, wait_until_taken
from redis import exceptions
from servicekit.projections.worker import make_consumer


@pytest.mark.ci
def test_the_rebuilt_projection_equals_the_live_one(client, store, settings, bootstrap_servers: str, publish) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = bootstrap_servers
    histories = [History(str(100 + number)) for number in range(15)]
    for number, history in enumerate(histories):
        history.create(BEGIN, title=f"글 {number}")
        for _ in range(number):
            history.like()
            history.comment()
    histories[3].delete()
    histories[4].unlike()
    events = [event for history in histories for event in history.events]
    with consuming(make_consumer()):
        # Comments are published first, so that the live consumer and the rebuild see the events in different orders.
        publish(*(event for history in histories for event in history.comment_events))
        publish(*(event for history in histories for event in history.article_events))
        wait_until_taken(store, len(events))
    live = contents(client, f"popular:{SHAPE}.1")
    output = StringIO()
    call_command("rebuild", stdout=output)
    assert output.getvalue().strip() == f"rebuilt popular from {len(events)} records"
    built = contents(client, f"popular:{SHAPE}.2")
    assert built == live
    assert len(built[":index:current:2026-03-01"]) == 13  # Of the 15, one is deleted and one has no points.
    assert contents(client, f"popular:{SHAPE}.1") == {}
    with consuming(make_consumer()):
        # The consumer continues in the rebuilt projection.
        publish(histories[0].like(BEGIN))
        wait_until_taken(store, len(events) + 1)
    assert "100" in ranked(store, "current:2026-03-01")


@pytest.mark.ci
def test_rebuild_without_a_broker_fails_and_keeps_the_live_projection(client, feed, monkeypatch, settings) -> None:
    from servicekit.consuming import rebuild

    monkeypatch.setattr(rebuild, "TIMEOUT_SECONDS", 1.0)
    feed.deliver(History("100").create())
    before = contents(client, f"popular:{SHAPE}.1")
    settings.KAFKA_BOOTSTRAP_SERVERS = "127.0.0.1:1"
    with pytest.raises(CommandError):
        call_command("rebuild")
    assert contents(client, f"popular:{SHAPE}.1") == before


@pytest.mark.ci
@pytest.mark.usefixtures("client", "publish")
def test_a_rebuild_is_not_done_until_valkey_has_fsynced_the_switch(store, settings, bootstrap_servers: str, monkeypatch) -> None:
    def fail(url: str) -> None:
        raise exceptions.TimeoutError(f"no fsync of generation {store.live_generation().number}")

    settings.KAFKA_BOOTSTRAP_SERVERS = bootstrap_servers
    monkeypatch.setattr("servicekit.projections.rebuild.wait_for_fsync", fail)
    with pytest.raises(CommandError, match="no fsync of generation 2"):
        call_command("rebuild")
