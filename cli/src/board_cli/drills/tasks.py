"""The drill (failure experiment) that kills a Celery worker in the middle of a task, and watches another one take over.

The quiz question is whether the task is lost, continued or begun again. The result is `Outcome(index of the answer, whether the
lesson's statement holds, measurements)`. The drill has its own workers (`task_worker`) and queue, so that no real user's mail
or export is sent twice. The queue is a Kafka share group (KIP-932), which redelivers a record that is not acknowledged.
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

from board_cli.drills import observers, texts
from board_cli.drills.drill import BACK_SECONDS, POLL_SECONDS, SHORT_SECONDS, Drill, Facts, Outcome
from board_cli.drills.step_events import lane_of
from board_cli.errors import CliError
from board_cli.waiting import attempts

WORKERS = ("worker-1", "worker-2")
KILLED_IN_STEP = 3
LOST, CONTINUED, BEGUN_AGAIN = range(3)  # Indexes of the answers in `board_lessons.drills`.


@dataclass(frozen=True)
class Step:
    """A step of the task, as a worker has printed it. `at` is from time.monotonic()."""

    worker: str
    number: int
    deliveries: int
    at: float


def task_is_interrupted(drill: Drill) -> Outcome:
    url = f"tinykraft://{drill.layout.bootstrap_servers}/{PLAYGROUND}"  # Celery's broker URL, with the prefix of the topics.
    path = drill.layout.client_file()  # Kafka's client properties.
    try:
        with closing(Brokers(Options.parse(url, {"priorities": False, "client_file": path or None}))) as brokers:
            tasks = Queue(brokers, TASKS_QUEUE)
            tasks.create()
            tasks.purge()  # Remove the tasks that a killed drill may have left.
            return _interrupt(drill, url, path, tasks)
    except TransportError as error:
        raise CliError(f"it could not be measured: {error}") from error


def _interrupt(drill: Drill, url: str, path: str, tasks: Queue) -> Outcome:
    """Start two workers, send one task, kill the worker that runs it at KILLED_IN_STEP, and follow the remaining steps."""
    from board_cli.drills import task_worker  # noqa: PLC0415 - no other drill needs Celery

    steps: queue.SimpleQueue[Step] = queue.SimpleQueue()
    token = uuid.uuid4().hex  # Marks the output lines of this run's task.
    old_members = _members(drill.view.snapshot())  # Dead workers of a previous run may still be members, and must not be counted.
    command = (sys.executable, "-P", "-m", task_worker.__name__, url, path)
    with ExitStack() as stack:
        drill.report(texts.WORKERS_START, queue=TASKS)
        workers = {name: stack.enter_context(_worker(command, name, token, steps)) for name in WORKERS}
        snapshot = drill.view.watch(
            lambda snapshot: len(_members(snapshot) - old_members) >= len(WORKERS), BACK_SECONDS, "both workers have joined"
        )
        # The queue has one partition, which a share group gives to all its members.
        places = {place for member in snapshot.share_groups[TASKS].members for place in member.assignment}
        drill.picture.draw(*(event for name in WORKERS for event in observers.assigned(lane_of(name), places)))
        task_worker.send(url, path, token)
        drill.report(texts.TASK_SENT, steps=task_worker.STEPS)
        seen_steps = _follow(drill, steps, KILLED_IN_STEP)
        if not seen_steps:
            raise CliError(f"no worker began the task within {SHORT_SECONDS:.0f} s")
        victim = seen_steps[0].worker
        drill.report(texts.KILL, name=victim, pid=workers[victim].pid)
        killed_at = time.monotonic()
        workers[victim].kill()
        seen_steps += _follow(drill, steps, task_worker.STEPS)
        return judge(seen_steps, victim, killed_at, last=task_worker.STEPS, left=_tasks_left(tasks))


def judge(seen: Sequence[Step], victim: str, killed_at: float, *, last: int, left: int) -> Outcome:
    """Build the outcome. `victim` is the killed worker, `last` the task's last step, `left` the tasks still queued at the end."""
    first_try = [step for step in seen if step.worker == victim]
    retry = [step for step in seen if step.worker != victim]
    facts: Facts = {"steps_before": _step_numbers(first_try), "steps_after": _step_numbers(retry)}
    if not retry:  # No worker took over. The task counts as lost only if it is not in the queue either.
        return Outcome(None if left else LOST, holds=False, facts=facts | {"tasks_left": left})
    facts |= {"takeover_ms": round((retry[0].at - killed_at) * 1000), "deliveries": retry[0].deliveries, "tasks_left": left}
    answer = BEGUN_AGAIN if retry[0].number == 1 else CONTINUED
    return Outcome(answer, answer == BEGUN_AGAIN and retry[-1].number == last and not left, facts)


@contextmanager
def _worker(command: Sequence[str], name: str, token: str, steps: "queue.SimpleQueue[Step]") -> Iterator["subprocess.Popen[str]"]:
    """Run a worker during the block, and put the steps of the task with this token into `steps`. It is stopped gracefully."""

    def listen() -> None:
        for line in process.stdout or ():
            if line.startswith(token):
                _token, number, deliveries, *_ = line.split()
                steps.put(Step(name, int(number), int(deliveries), time.monotonic()))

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
    """Return the ids of the share group's members with an assignment. A killed worker stays until its session expires."""
    group = snapshot.share_groups.get(TASKS)
    return set() if group is None else {member.member_id for member in group.members if member.assignment}


def _follow(drill: Drill, steps: "queue.SimpleQueue[Step]", until: int) -> list[Step]:
    """Report and return the steps up to the number `until`, or fewer if the next one does not come in time."""
    seen: list[Step] = []
    with suppress(queue.Empty):
        while not seen or seen[-1].number < until:
            seen.append(step := steps.get(timeout=SHORT_SECONDS))
            drill.report(texts.TASK_STEP, name=step.worker, step=step.number, deliveries=step.deliveries)
    return seen


def _tasks_left(tasks: Queue) -> int:
    """Return how many tasks remain in the queue. This waits, because the acknowledgement comes after the last step."""
    for _ in attempts(SHORT_SECONDS, POLL_SECONDS):
        counts = tasks.counts()
        if not (left := counts.waiting + counts.held):  # `held`: delivered, but not acknowledged yet.
            break
    return left


def _step_numbers(steps: Sequence[Step]) -> str:
    return " ".join(str(step.number) for step in steps) or "–"
