"""`./board signup [open|invitation|closed]`: say or choose who may sign up."""

import argparse

from demo.people import manage
from demo.state import require_running
from demo.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    Terminal().say(manage(layout, "signup", *([arguments.mode] if arguments.mode else [])).strip())
    return 0
