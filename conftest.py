"""Makes `demo`, `playground` and `simulation` the installed packages in every test process.

pytest names the test module `demo/tests/x/test_y.py` `demo.tests.x.test_y`, and would take the directory `demo` for that
package if the real one were not imported first.
"""

import pytest

import demo
import playground
import simulation

# A failed assertion in a helper of these suites shows its values, as one in a test does.
pytest.register_assert_rewrite("browser", "compose", "conformance", "crash", "e2e", "promises")

for package in (demo, playground, simulation):
    assert package.__file__ is not None, f"the package {package.__name__} is not installed; ./board sets everything up"
