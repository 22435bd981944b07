"""The command line of the driver; see README.md."""

import argparse
import signal
import sys
from pathlib import Path

from year import curves, growth, steady


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m year")
    modes = parser.add_subparsers(dest="mode", required=True)
    real = modes.add_parser("steady", help="use a board at a steady rate on the real clock")
    real.add_argument("--minutes", type=float, default=120)
    real.add_argument("--rate", type=float, default=5, help="posts a minute, each with its comments, likes and readers")
    real.add_argument("directory", type=Path, help="a new directory for the board and its backups")
    judging = modes.add_parser("judge", help="judge the curves of an earlier run")
    for mode in (real, judging):
        mode.add_argument("csv", type=Path, help="the file with the curves")
    options = parser.parse_args()
    # As Ctrl-C, so that the board is stopped.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if options.mode == "steady":
        steady.run(options.directory.resolve(), options.csv, options.minutes, options.rate)
        print("status and verify are clean, and each post was mailed once")
    found = growth.problems(curves.read(options.csv))
    print("\n".join(found) or "all curves are flat or follow the content")
    return 1 if found else 0


sys.exit(main())
