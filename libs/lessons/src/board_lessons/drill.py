"""The definitions of a drill, which is a multiple-choice question that an experiment on the cluster answers, and of a lesson."""

from dataclasses import dataclass

from board_lessons.text import Text

PLAYGROUND = "playground"  # The topic of most drills. The names of the other practice topics begin with it.
SINGLE = "playground-single"  # The topic with one replica, for drills that also run on it (`Drill.single`).
STRICT = "playground-strict"  # The topic whose min.insync.replicas is all of its three replicas.
# The topic of the drill on transactions. No other drill uses it, since an open transaction blocks the partition's readers.
ORDERS = "playground-orders"
# A Celery queue in the namespace PLAYGROUND, and its topic, which is also the name of its share group.
TASKS_QUEUE = "tasks"
TASKS = f"{PLAYGROUND}.queue.{TASKS_QUEUE}"


@dataclass(frozen=True)
class Drill:
    """The texts of one drill. The right answer is measured at each run.

    `claim` is the index of the expected answer, or None if there is none, as for a number that depends on the machine.
    """

    name: str
    title: Text
    question: Text
    answers: tuple[Text, ...]
    claim: int | None
    button: Text  # The label of the button that starts the drill.
    seconds: int  # The approximate duration of a run.
    # The explanations for a result that confirms the claim, and for one that does not.
    why: Text
    otherwise: Text
    code: str  # The function that implements the behaviour, as path:name.
    # The same experiment with Kafka's own tools, one command per line. `tools.commands` fills in the placeholders.
    kafka: tuple[str, ...]
    topics: tuple[str, ...] = ()  # The topics that the cluster map shows next to the drill.
    # The explanation for a run with replication factor 1, where the claim does not hold. None means that there is no such run.
    single: Text | None = None
    background: Text | None = None  # Explains the terms that this drill is the first to use. It is shown before the question.
    details: Text | None = None  # Continues `why` for readers who want more. It is folded.


@dataclass(frozen=True)
class Lesson:
    """A statement about Kafka, and the name of the drill that tests it."""

    number: int
    sentence: Text
    drill: str
