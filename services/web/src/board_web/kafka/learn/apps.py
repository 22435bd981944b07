"""Django app configuration of the Kafka lessons and drills."""

from typing import TYPE_CHECKING

from django.contrib.auth.signals import user_logged_in, user_logged_out
from django.db.models.signals import post_save
from servicekit.app_config import ServiceConfig
from servicekit.outbox.idling import wake_after_commit

from board_web.base.receivers import connect_lazily

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_result_collector() -> "Component":
    from board_web.kafka.learn import result_collector

    return result_collector.ResultCollector()


class LearnConfig(ServiceConfig):
    name = "board_web.kafka.learn"
    label = "learn"
    worker_components = (make_result_collector,)

    def ready(self) -> None:
        for signal in (user_logged_in, user_logged_out):
            connect_lazily(signal, "board_web.kafka.learn.sessions.move_to_account")
        post_save.connect(wake_after_commit, sender="learn.Result")
