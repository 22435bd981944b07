"""The task of a purge waits in its queue until a purge has succeeded."""

from contextlib import closing
from pathlib import Path

import pytest
from board_cli.clients import queues
from board_cli.deployment.layout import Layout
from board_cli.upkeep.purging import task
from tinykraft.testing import BrokerThread
from tinykraft_celery.admin import Queue
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.options import Options
from waiting import wait_until


@pytest.mark.full
def test_failed_purges_leave_one_task_and_the_next_one_ends_it(tmp_path: Path) -> None:
    with BrokerThread() as broker:
        layout = Layout(tmp_path, external_broker=broker.bootstrap_servers)
        with closing(Cluster(Options.parse(f"tinykraft://{broker.bootstrap_servers}/{queues.NAMESPACE}"))) as cluster:
            queue = Queue(cluster, task.QUEUE)
            assert [topic.name for topic in queue.topics.always] == queues.topics(task.QUEUE)

            def unfinished() -> int:
                counts = queue.counts()
                return counts.waiting + counts.held

            for _ in range(2):
                with pytest.raises(KeyError), task.held(layout):
                    raise KeyError
                wait_until(lambda: unfinished() == 1, "one task")
            with task.held(layout):
                assert unfinished() == 1
            wait_until(lambda: unfinished() == 0, "the end of the task")


def test_a_purge_runs_without_a_queue(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(queues, "is_usable", lambda *_: False)
    with pytest.raises(KeyError), task.held(Layout(tmp_path)):
        raise KeyError
