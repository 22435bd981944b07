"""Entry point of `./board bench`: runs the benchmark that the first argument names, or else the comparison with Apache Kafka.

It imports only that one, because every client process of a benchmark imports this file again.
"""

import importlib
import sys
from pathlib import Path

from tinykraft_wire.client.process_exit import guard_against_crash_at_exit

# The `bench` package, the test helpers and the tools are not installed.
ROOT = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(ROOT / "tests"), str(ROOT / "tests/support")]
sys.path += [str(ROOT), str(ROOT / "tools")]
guard_against_crash_at_exit()

COMMANDS = {
    "all": "bench.whole_run",
    "inbox": "bench.inbox.gaps",
    **{name: f"bench.board.{name}" for name in ("pages", "size", "console", "api", "pipeline")},
    **{name: f"bench.broker.{name}" for name in ("fsync", "tasks")},
}


def main(argv: list[str]) -> int:
    from bench.harness.requirements import NotRun  # noqa: PLC0415 - it needs sys.path

    try:
        if argv and argv[0] in COMMANDS:
            return importlib.import_module(COMMANDS[argv[0]]).main(argv[1:])
        return importlib.import_module("bench.broker.comparison").main(argv)
    except NotRun as missing:
        sys.exit(f"bench: {missing}")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
