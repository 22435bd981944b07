"""The frame of a drill: a question to the running cluster, its possible answers, and what they mean."""

from dataclasses import dataclass

from board_lessons.text import Text

# The topic of most drills. The names of the others begin with it.
PLAYGROUND = "playground"
# The topic with one replica, for drills that also run on it (`Drill.single`).
SINGLE = "playground-single"
# The topic whose min.insync.replicas is all of its three replicas.
STRICT = "playground-strict"
# The topic of transactions. One that is left open holds up the readers of its partition, so no other drill uses it.
ORDERS = "playground-orders"
# A Celery queue in the namespace PLAYGROUND, and its topic, which is also the name of its share group.
TASKS_QUEUE = "tasks"
TASKS = f"{PLAYGROUND}.queue.{TASKS_QUEUE}"


@dataclass(frozen=True)
class Drill:
    """Which answer is right is measured each time; `claim` is the one that the sentence of its lesson, or Kafka, promises.

    None where nothing is promised, as for a number that depends on the machine.
    """

    name: str
    title: Text
    question: Text
    answers: tuple[Text, ...]
    claim: int | None
    button: Text
    # About how long it takes.
    seconds: int
    # What it means when the claim holds, and when it does not.
    why: Text
    otherwise: Text
    # The function that does it, as path:name.
    code: str
    # The same with Kafka's own tools, one command per line; `tools.commands` fills the gaps.
    kafka: tuple[str, ...]
    # Whose rows of the cluster's map are shown with it.
    topics: tuple[str, ...] = ()
    # What it means on a topic with replication factor 1, where the claim does not hold. Without it the drill has no such run.
    single: Text | None = None


@dataclass(frozen=True)
class Lesson:
    """A sentence of the notes on Kafka, and the drill that shows whether it is true."""

    number: int
    sentence: Text
    drill: str
