"""`manage.py rebuild` reads the log from a real broker, and produces the same data in Valkey as the live consumer did.

`wait_until_taken` waits until so many records are consumed.
"""

from io import StringIO

import pytest
from django.core.management import call_command
from event_histories import History
from read_view.projection import SHAPE
from reading_suite import consuming, contents, wait_until_taken
from servicekit.projections.worker import make_consumer


@pytest.mark.ci
def test_the_rebuilt_projection_equals_the_live_one(client, store, settings, bootstrap_servers: str, publish) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = bootstrap_servers
    histories = [History(str(100 + number), board_id=str(number % 3 + 1)) for number in range(15)]
    for number, history in enumerate(histories):
        history.create(title=f"글 {number}")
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
        live = contents(client, f"read_view:{SHAPE}.1")
        output = StringIO()
        # The consumer keeps running during the rebuild, and then continues in the rebuilt projection.
        call_command("rebuild", stdout=output)
        assert output.getvalue().strip() == f"rebuilt read_view from {len(events)} records"
        assert contents(client, f"read_view:{SHAPE}.2") == live
        assert list(client.scan_iter(f"read_view:{SHAPE}.1:*", count=1000)) == []
        publish(histories[0].like())
        wait_until_taken(store, len(events) + 1)
    assert store.documents("article", ["100"])[0]["likes"] == {"version": 1, "count": 1}
