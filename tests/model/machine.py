"""The Hypothesis state machine, which has a rule for each kind of step.

All examples of a run continue on one board, so what Hypothesis draws must not depend on the board's state. It draws only rules,
in each example from a random subset of them (swarm testing). People and texts are picked with a plain random generator,
because Hypothesis prefers small and repeated values, and would pick the same few again and again.
"""

from collections.abc import Callable, Set
from random import Random

import hypothesis
import pytest
from hypothesis.stateful import RuleBasedStateMachine, rule, run_state_machine_as_test
from model.steps import STEPS, Steps

RULES_PER_EXAMPLE = 40
# Only a bound: an example has about ten steps.
EXAMPLES_PER_STEP_MAX = 20
# The bound on the steps that a run adds to `count` while some kind of step has had nothing to do.
EXTRA_STEPS_MAX = 1500
# Hypothesis has no weights. So a drawn rule is taken with the probability of its weight divided by the largest.
WEIGHT_SCALE = max(weight for _, weight in STEPS.values())


class Ended(BaseException):
    """Ends the run past Hypothesis, which would otherwise repeat a failed example on a board that has moved on."""


class IdleMachine(RuleBasedStateMachine):
    @rule()
    def _idle(self) -> None:
        """Hypothesis fills its first examples with the rule whose name comes first. This one keeps that from being a step."""


def take_random_steps(steps: Steps, kinds: Set[str], count: int, seed: int) -> None:
    """Take at least `count` steps, and at least one of each of these kinds. The same seed gives the same steps."""
    run, pick, failures = steps.run, Random(seed), list[Exception]()

    def has_ended() -> bool:
        return bool(failures) or (len(run.steps) >= count and run.counts.keys() >= kinds)

    def teardown(machine: RuleBasedStateMachine) -> None:
        # Hypothesis takes an example that ends before its last draw for inconsistent, if another began in the same way.
        if has_ended():
            raise Ended

    def rule_for(name: str) -> Callable[..., None]:
        def take(machine: RuleBasedStateMachine) -> None:
            if has_ended():
                return
            if len(run.steps) >= count + EXTRA_STEPS_MAX:
                missing = ", ".join(sorted(kinds - run.counts.keys()))
                failures.append(AssertionError(f"these kinds of step never had anything to do: {missing}"))
                return
            is_overdue = len(run.steps) > count // 2 and name not in run.counts
            # After `count` steps, the others are only needed to give the missing kinds something to do.
            scale = WEIGHT_SCALE if len(run.steps) < count else 10 * WEIGHT_SCALE
            if is_overdue or pick.random() < STEPS[name][1] / scale:
                try:
                    steps.take(name, pick)
                except Exception as error:  # noqa: BLE001 - raised again below
                    failures.append(error)

        take.__name__ = name
        return rule()(take)

    machine = type("BoardMachine", (IdleMachine,), {name: rule_for(name) for name in sorted(kinds)} | {"teardown": teardown})
    settings = hypothesis.settings(
        max_examples=count * EXAMPLES_PER_STEP_MAX,
        stateful_step_count=RULES_PER_EXAMPLE,
        phases=[hypothesis.Phase.generate],
        database=None,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    with pytest.raises(Ended):
        run_state_machine_as_test(hypothesis.seed(seed)(machine), settings=settings)
    if failures:
        raise failures[0]
