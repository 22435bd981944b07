"""The drill in which a Celery worker is killed in the middle of a task, and another one gets the task.

The workers and their queue are the drill's own, so that no mail or export of a member is sent twice for a lesson.
"""

import queue
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass

from board_lessons.drill import PLAYGROUND, TASKS, TASKS_QUEUE
from tinykraft_celery.admin import Queue
from tinykraft_celery.cluster import Cluster as Brokers
from tinykraft_celery.errors import TransportError
from tinykraft_celery.options import Options
from tinykraft_cluster.values import Cluster

from board_cli.drills import texts
from board_cli.drills.drill import BACK_SECONDS, POLL_SECONDS, SHORT_SECONDS, Drill, Facts, Outcome
from board_cli.errors import CliError
from board_cli.waiting import attempts

WORKERS = ("worker-1", "worker-2")
KILLED_IN_STEP = 3
LOST, CONTINUED, BEGUN_AGAIN = range(3)


@dataclass(frozen=True)
class Step:
    """What a worker has printed when it began a step, and when."""

    worker: str
    number: int
    deliveries: int
    at: float


def task_is_interrupted(drill: Drill) -> Outcome:
    url, path = f"tinykraft://{drill.layout.bootstrap_servers}/{PLAYGROUND}", drill.layout.client_file()
    try:
        with closing(Brokers(Options.parse(url, {"priorities": False, "client_file": path or None}))) as brokers:
            tasks = Queue(brokers, TASKS_QUEUE)
            tasks.create()
            # What a drill has left that was killed itself.
            tasks.purge()
            return _interrupt(drill, url, path, tasks)
    except TransportError as error:
        raise CliError(f"it could not be measured: {error}") from error


def _interrupt(drill: Drill, url: str, path: str, tasks: Queue) -> Outcome:
    from board_cli.drills import task_worker  # noqa: PLC0415 - no other drill needs Celery

    steps: queue.SimpleQueue[Step] = queue.SimpleQueue()
    token, earlier = uuid.uuid4().hex, _members(drill.view.snapshot())
    command = (sys.executable, "-P", "-m", task_worker.__name__, url, path)
    with ExitStack() as stack:
        drill.tell(texts.WORKERS_START, queue=TASKS)
        workers = {name: stack.enter_context(_worker(command, name, token, steps)) for name in WORKERS}
        drill.view.watch(
            lambda snapshot: len(_members(snapshot) - earlier) >= len(WORKERS), BACK_SECONDS, "both workers have joined"
        )
        task_worker.send(url, path, token)
        drill.tell(texts.TASK_SENT, steps=task_worker.STEPS)
        seen = _follow(drill, steps, KILLED_IN_STEP)
        if not seen:
            raise CliError(f"no worker began the task within {SHORT_SECONDS:.0f} s")
        victim = seen[0].worker
        drill.tell(texts.KILL, name=victim, pid=workers[victim].pid)
        killed_at = time.monotonic()
        workers[victim].kill()
        seen += _follow(drill, steps, task_worker.STEPS)
        return judge(seen, victim, killed_at, last=task_worker.STEPS, left=_left(tasks))


def judge(seen: Sequence[Step], victim: str, killed_at: float, *, last: int, left: int) -> Outcome:
    """`last` is the number of the task's last step, `left` how many tasks the queue has in the end."""
    before, after = [one for one in seen if one.worker == victim], [one for one in seen if one.worker != victim]
    facts: Facts = {"steps_before": _listed(before), "steps_after": _listed(after)}
    if not after:
        return Outcome(None if left else LOST, holds=False, facts=facts | {"tasks_left": left})
    facts |= {"takeover_ms": round((after[0].at - killed_at) * 1000), "deliveries": after[0].deliveries, "tasks_left": left}
    answer = BEGUN_AGAIN if after[0].number == 1 else CONTINUED
    return Outcome(answer, answer == BEGUN_AGAIN and after[-1].number == last and not left, facts)


@contextmanager
def _worker(command: Sequence[str], name: str, token: str, steps: "queue.SimpleQueue[Step]") -> Iterator["subprocess.Popen[str]"]:
    """Its steps of the task with this token go to `steps`. In the end it is stopped in order, and so leaves its group."""

    def listen() -> None:
        for line in process.stdout or ():
            if line.startswith(token):
                steps.put(Step(name, int(line.split()[1]), int(line.split()[2]), time.monotonic()))

    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        listener = threading.Thread(target=listen, daemon=True)
        listener.start()
        try:
            yield process
        finally:
            process.terminate()
            with suppress(subprocess.TimeoutExpired):
                process.wait(SHORT_SECONDS)
            process.kill()
            listener.join()


def _members(snapshot: Cluster) -> set[str]:
    """Those that have the queue's partition. One that an earlier run has killed is there until its session ends."""
    group = snapshot.share_groups.get(TASKS)
    return set() if group is None else {one.member_id for one in group.members if one.assignment}


def _follow(drill: Drill, steps: "queue.SimpleQueue[Step]", until: int) -> list[Step]:
    """The steps up to this number; fewer when the next one does not come in time."""
    seen: list[Step] = []
    with suppress(queue.Empty):
        while not seen or seen[-1].number < until:
            seen.append(step := steps.get(timeout=SHORT_SECONDS))
            drill.tell(texts.TASK_STEP, name=step.worker, step=step.number, deliveries=step.deliveries)
    return seen


def _left(tasks: Queue) -> int:
    """The acknowledgement follows the last step."""
    for _ in attempts(SHORT_SECONDS, POLL_SECONDS):
        counts = tasks.counts()
        if not (left := counts.waiting + counts.held):
            break
    return left


def _listed(steps: Sequence[Step]) -> str:
    return " ".join(str(one.number) for one in steps) or "–"
