"""The base class of the families, which act as clients of Apache Kafka and thereby write a sequence of steps."""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any, ClassVar, TypeVar

from differential.brokers import WAITS
from differential.covering import covered
from differential.messages import APIS, Values, completed
from differential.mutations import UNKNOWN_ID, mutate
from differential.session import Session, Step, Trace

T = TypeVar("T")
MUTATED_SHARE = 0.35
TIMEOUT_MS = 30_000


def action(weight: int = 1) -> Callable[[T], T]:
    """Mark a method of a family as something that its client does. One with twice the weight is drawn twice as often."""

    def marked(method: Any) -> Any:
        method.weight = weight
        return method

    return marked


class Family:
    """A client that remembers enough of Kafka's answers to make its next request a valid one. One instance plays one sequence."""

    brokers: ClassVar[int] = 1
    # Fields that no mutation touches in any request of the family, because that would wreck the brokers or start a race.
    keep: ClassVar[Collection[str]] = ()

    def __init__(self, session: Session, uncovered: Iterable[str] = ()) -> None:
        """For a recording, `uncovered` has the versions and fields to prefer."""
        self._uncovered = set(uncovered)
        self.session = session
        self.trace: Trace = []
        self.random = Random(0)
        self.via = "broker"
        self._mutates = False

    def begin(self) -> None:
        """Create the state that the actions need. Nothing is mutated here."""

    def inspect(self) -> None:
        """Read all the state that the sequence left. Nothing is mutated here."""

    def play(self, seeds: Iterable[int]) -> Trace:
        """Play one action for each seed but the first, which is for `begin`. Dropping a seed hardly changes the other actions."""
        methods = [getattr(self, name) for name in dir(type(self))]
        actions = [method for method in methods for _ in range(getattr(method, "weight", 0))]
        for index, seed in enumerate(seeds):
            self.random, self._mutates = Random(seed), index > 0
            self.pick(*actions)() if index else self.begin()
        self._mutates = False
        self.inspect()
        return self.trace

    def send(
        self,
        api: str,
        versions: Sequence[int] = (),
        /,
        *,
        keep: Collection[str] = (),
        exact: bool = False,
        node: int = 0,
        via: str = "",
        **values: Any,
    ) -> Values:
        """Send a request in one of `versions` (by default any), and return Kafka's answer. `self.sent` then has the step.

        `values` may have the fields of all versions. Unless it is `exact`, one field outside `keep` is sometimes mutated.
        """
        declared = APIS[api]
        versions = versions or (*range(declared.first, declared.last + 1), declared.last)
        version = self.pick(*[version for version in versions if f"{api} v{version}" in self._uncovered] or versions)
        step = Step(len(self.trace), api, version, completed(declared.request, values, version), via or self.via, node)
        if self._mutates and not exact:
            mutated = partial(mutate, declared.request, step.values, version, self.random, {*keep, *self.keep})
            if self._uncovered and (missing := self._uncovered - covered(step)):
                step.change = mutated(only={name.removeprefix(f"{api} ") for name in missing})
            if not step.change and self.chance(MUTATED_SHARE):
                step.change = mutated()
        if self._uncovered:
            self._uncovered -= covered(step)
        return self._run(step)

    def resume(self, step: Step) -> Values:
        """Look again for the answer to a step that waited."""
        is_open = step.number in self.session.waiting
        return self._run(replace(step, number=len(self.trace), resumes=step.number)) if is_open else WAITS

    def _run(self, step: Step) -> Values:
        self.sent = step
        self.trace.append((step, self.session.run(step)))
        return self.trace[-1][1]

    def pick(self, *options: T) -> T:
        return self.random.choice(options)

    def several(self, *options: T) -> list[T]:
        """Return one or two of the options."""
        return self.random.sample(options, self.pick(1, min(2, len(options))))

    def chance(self, probability: float = 0.5) -> bool:
        return self.random.random() < probability

    def topic_id(self, name: str) -> str:
        symbol = f"<id of {name}>"
        return symbol if symbol in self.session.symbols else UNKNOWN_ID

    def named(self, name: str, field: str = "name") -> Values:
        """Return the fields that name a topic in old and in new versions."""
        return {field: name, "topic_id": self.topic_id(name)}

    def create_topic(self, name: str, *replicas: list[int], configs: dict[str, str] | None = None) -> None:
        """Create a topic with one partition for each list of replicas."""
        assignments = [{"partition_index": index, "broker_ids": ids} for index, ids in enumerate(replicas)]
        topic = {"name": name, "num_partitions": -1, "replication_factor": -1, "assignments": assignments}
        topic["configs"] = [{"name": key, "value": value} for key, value in (configs or {}).items()]
        self.send("CreateTopics", [4], exact=True, via="broker", topics=[topic], timeout_ms=TIMEOUT_MS)
