"""Refuses the actions on a group that Kafka would accept, but that would not last or would harm the board.

The board's workers store their positions with their data, and only copy them to Kafka.
"""

from board_lessons.actions import Status
from django.conf import settings
from django.utils.translation import gettext as _
from tinykraft_cluster.values import Group

from board_web.kafka.console import queues
from board_web.kafka.learn.kafka_writes import SKIP, Failed


def stores_positions(group: Group, actions: Status) -> bool:
    return group.group_id in {*actions.services, *settings.REPLAYING, *settings.USERS_REPLAYING}


def check_reset(group: Group, actions: Status, to: str) -> None:
    """Raise Failed with the reason if the reset is not offered.

    Kafka's copy of stored positions may be reset, because that shows a learner which of the two the worker trusts.
    """
    _refuse_task_queue(group)
    if to == SKIP and stores_positions(group, actions):
        raise Failed(
            _("This worker would still read the record. It moves one that it cannot process to the dead letters itself.")
        )


def check_deletion(group: Group, actions: Status, topic: str) -> None:
    """Raise Failed with the reason if the group, or its offsets for `topic`, must stay."""
    _refuse_task_queue(group)
    if not stores_positions(group, actions):
        return
    if not topic:
        raise Failed(_("This group’s worker stores its positions with its data, and would create the group again from them."))
    # While the worker is a member, Kafka itself refuses the topics whose offsets would come back.
    if not group.members:
        raise Failed(_("Start the worker first. Only the offsets of a topic that it does not subscribe to stay deleted."))


def _refuse_task_queue(group: Group) -> None:
    # A queue's group has the name of its topic, which is SERVICE-jobs on a cluster without share groups.
    name = group.group_id
    is_plain_queue = name.endswith("-jobs") and any(position.topic == name for position in group.positions)
    if is_plain_queue or queues.has_tasks(name):
        raise Failed(_("This group runs the board’s background tasks, which would be lost or repeated."))
