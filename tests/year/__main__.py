"""The command line of the long-run driver, which uses a board for 400 simulated days or at a steady real rate. See README.md."""

import argparse
import os
import signal
import sys
from datetime import date
from pathlib import Path

# Run as a directory, `python tests/year`, it finds the shared helpers as pytest does.
sys.path[:1] = [str(Path(__file__).parents[1]), str(Path(__file__).parents[1] / "support")]

from year import clock, curves, growth, shifted, sleeping, steady  # noqa: E402


def main() -> int:
    parser = argparse.ArgumentParser(prog="python tests/year")
    modes = parser.add_subparsers(dest="mode", required=True)
    real = modes.add_parser("steady", help="use a board at a steady rate on the real clock")
    real.add_argument("--minutes", type=float, default=120)
    real.add_argument("--rate", type=float, default=5, help="posts a minute, each with its comments, likes and readers")
    year = modes.add_parser("shifted", help="live through 400 days on a shifted clock")
    year.add_argument("--first-day", type=date.fromisoformat, default=shifted.FIRST_DAY)
    year.add_argument("--days", type=int, default=shifted.DAYS)
    year.add_argument("--backup-meetings", type=int, default=shifted.Stretch.backup_meetings, help="days between backups")
    sleep = modes.add_parser("sleep", help="pause all processes while they are in use")
    sleep.add_argument("subject", choices=sleeping.SUBJECTS)
    sleep.add_argument("--pauses", nargs="+", choices=sleeping.PAUSES, default=list(sleeping.PAUSES))
    for mode in (real, year, sleep):
        mode.add_argument("directory", type=Path, help="a new directory for the board and its backups")
    judging = modes.add_parser("judge", help="judge the curves of an earlier run")
    for mode in (real, year, judging):
        mode.add_argument("csv", type=Path, help="the file with the curves")
    options = parser.parse_args()
    # As Ctrl-C, so that the board is stopped.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    found: list[str] = []
    if options.mode == "steady":
        steady.run(options.directory.resolve(), options.csv, options.minutes, options.rate)
    elif options.mode == "sleep":
        directory = options.directory.resolve()
        sleeping.SUBJECTS[options.subject](directory, _shifted_clock(directory), options.pauses)
        return 0
    elif options.mode == "shifted":
        directory = options.directory.resolve()
        shifted_clock = _shifted_clock(directory)
        stretch = shifted.Stretch(options.first_day, options.days, options.backup_meetings)
        found += shifted.run(directory, options.csv, shifted_clock, stretch)
    # A shorter stretch ends before everything that is kept for months has begun to expire.
    if options.mode != "shifted" or options.days == shifted.DAYS:
        found += growth.problems(curves.read(options.csv))
    for line in found:
        print(line)
    return 1 if found else 0


def _shifted_clock(directory: Path) -> clock.ShiftedClock:
    if "BOARD_YEAR_CLOCK" not in os.environ:
        # The driver needs the shifted clock too, for the board's certificates and the timestamps of its records.
        directory.mkdir(parents=True)
        os.execve(sys.executable, sys.orig_argv, os.environ | clock.build(directory))
    return clock.ShiftedClock(Path(os.environ["BOARD_YEAR_CLOCK"]))


sys.exit(main())
