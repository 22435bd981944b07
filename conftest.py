"""Sets up every test process: its imports of `playground` and `simulation`, its assertion messages, and its exit.

pytest names the test module `simulation/tests/test_y.py` `simulation.tests.test_y`, and would take the directory `simulation`
for that package if the real one were not imported first.
"""

import pytest
from tinykraft_wire.client.process_exit import guard_against_crash_at_exit

import playground
import simulation

pytest_plugins = ["log_guard"]

# A failed assertion in a helper of these suites shows its values, as one in a test does.
pytest.register_assert_rewrite(
    "browser", "compose", "conformance", "crash", "delivery", "e2e", "kubernetes", "model", "promises", "system", "windows"
)

# Hypothesis and tracebacks keep the Kafka clients of finished tests alive.
guard_against_crash_at_exit()

for package in (playground, simulation):
    assert package.__file__ is not None, f"the package {package.__name__} is not installed; ./board sets everything up"
