"""Runs the long-run driver (400 simulated days of use) in a separate process, which its simulated clock needs. See README.md.

The driver (`python tests/year shifted`) runs the whole application (a board) with simulated users, on a clock that it moves
forward. It prints one line for each deviation from the documented behaviour, and then exits with 1.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from year.shifted import CLOCK_CHANGES
from year.sleeping import SUBJECTS

pytestmark = pytest.mark.skipif(
    sys.platform != "linux" or shutil.which("cc") is None, reason="the shifted clock needs Linux and the C compiler cc"
)
# The last day of daylight saving time.
EVE = CLOCK_CHANGES[1].replace(day=CLOCK_CHANGES[1].day - 1)


def deviations(*arguments: str | Path, **environment: str) -> list[str]:
    """Run the driver and return its deviations. Its progress goes to standard error, which pytest shows after a failure."""
    command = [sys.executable, Path(__file__).parent, *arguments]
    with subprocess.Popen(command, env=os.environ | environment, stdout=subprocess.PIPE, text=True) as driver:
        try:
            output = driver.communicate()[0]
        finally:
            # After a timeout, this lets the driver stop its board.
            driver.terminate()
    assert driver.returncode == bool(output), f"the driver has failed with {driver.returncode}"
    return output.splitlines()


@pytest.mark.timeout(3600)
def test_board_behaves_as_documented_for_400_simulated_days(tmp_path: Path) -> None:
    assert deviations("shifted", tmp_path / "board", tmp_path / "curves.csv") == []


@pytest.mark.timeout(900)
def test_board_behaves_as_documented_across_a_change_of_the_clocks(tmp_path: Path) -> None:
    """The release gate runs these two days in place of the 400."""
    places = tmp_path / "board", tmp_path / "curves.csv"
    assert deviations("shifted", "--first-day", str(EVE), "--days", "2", *places) == []


@pytest.mark.timeout(600)
def test_a_digest_that_ignores_the_change_of_the_clocks_is_noticed(tmp_path: Path) -> None:
    """Shows that the driver can fail: a planted bug makes the daily digest mail ignore the end of daylight saving time."""
    places = tmp_path / "board", tmp_path / "curves.csv"
    found = deviations("shifted", "--first-day", str(EVE), "--days", "1", *places, BOARD_YEAR_PLANTED_BUG="1")
    assert found and all("too early: the digest" in line for line in found), found


@pytest.mark.timeout(1500)
@pytest.mark.parametrize("subject", SUBJECTS)
def test_work_goes_on_after_each_kind_of_sleep(tmp_path: Path, subject: str) -> None:
    assert deviations("sleep", subject, tmp_path / "run") == []
