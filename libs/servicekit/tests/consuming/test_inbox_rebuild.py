"""Tests `rebuild_of`, which fills the tables of the inbox's handlers from the whole log again, on a real broker.

The table of closed letters stands in for a table of members.
"""

from types import SimpleNamespace

import pytest
from confluent_kafka import TopicPartition
from django.core.exceptions import ImproperlyConfigured
from django.db import connections, models
from django.test.utils import isolate_apps
from servicekit.consuming.rebuild import RebuildFailed
from servicekit.inbox import handling
from servicekit.inbox.handling import handles, make_consumer
from servicekit.inbox.models import ClosedLetter, ConsumedPosition
from servicekit.inbox.rebuilding import rebuild_of
from waiting import wait_until

from .test_inbox_letters import joined

pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("database")]


@pytest.fixture(autouse=True)
def project(kafka, name, settings, monkeypatch):
    kafka.create(name, partitions=1)
    settings.KAFKA_BOOTSTRAP_SERVERS, settings.INBOX_GROUP = [kafka.bootstrap_servers], name
    monkeypatch.setattr(handling, "_handlers", {})
    handles("joined", topic=name)(lambda event: ClosedLetter.objects.create(pk=event.subject))
    kafka.send(name, joined("ada"), joined("bob"))


def members():
    return sorted(ClosedLetter.objects.values_list("pk", flat=True))


def rebuild(*, is_republished=False):
    return rebuild_of(ClosedLetter)(is_republished=is_republished, progress=lambda done, total: None)


@pytest.mark.full
def test_the_rows_are_replaced_and_a_running_worker_goes_on(kafka, name, running):
    def work(stop):
        make_consumer().run(stop)
        connections.close_all()  # psycopg warns of a connection that its thread leaves open.

    with running(SimpleNamespace(run=work)):
        wait_until(lambda: members() == ["ada", "bob"], "both events")
        ClosedLetter.objects.filter(pk="ada").update(digest="wrong")
        assert (rebuild().records, members()) == (2, ["ada", "bob"])
        kafka.send(name, joined("eve"))
        wait_until(lambda: members() == ["ada", "bob", "eve"], "the next event")


@pytest.mark.full
def test_a_log_whose_beginning_is_lost_changes_nothing(kafka, name):
    rebuild()
    for future in kafka.admin.delete_records([TopicPartition(name, 0, 1)]).values():
        future.result(30)
    with pytest.raises(RebuildFailed, match="The projection stays as it is"):
        rebuild()
    assert (members(), ConsumedPosition.objects.get().next) == (["ada", "bob"], 2)


def test_a_log_whose_end_is_lost_is_accepted_only_after_a_republish(name):
    ConsumedPosition.objects.create(topic=name, partition=0, next=3)
    ClosedLetter.objects.create(pk="eve")
    with pytest.raises(RebuildFailed, match="ends at offset 2, and the projection has read it up to 3"):
        rebuild()
    assert members() == ["eve"]
    rebuild(is_republished=True)
    assert (members(), ConsumedPosition.objects.get().next) == (["ada", "bob"], 2)


@pytest.mark.parametrize(
    "refer",
    [
        lambda model: models.ForeignKey(model, models.CASCADE),
        lambda model: models.OneToOneField(model, models.SET_NULL, null=True, related_name="+"),
        models.ManyToManyField,
    ],
)
def test_a_model_is_refused_if_emptying_it_would_change_rows_that_no_event_brings_back(refer):
    with isolate_apps("servicekit.inbox"):

        class Post(models.Model):
            class Meta:
                app_label = "servicekit_inbox"

        class Bookmark(models.Model):
            post = refer(Post)

            class Meta:
                app_label = "servicekit_inbox"

        with pytest.raises(ImproperlyConfigured, match=r"a rebuild empties Post, and .*Bookmark"):
            rebuild_of(Post)
        assert callable(rebuild_of(Post, Bookmark))
