"""`./board republish`: publish the databases' present state again, and rebuild the projections from it."""

import argparse

from demo.republishing import repair
from demo.state import require_running
from demo.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    terminal = Terminal()
    repair(layout, terminal.say, accept_loss=arguments.accept_loss)
    terminal.say("the log and the projections have the state of the databases")
    return 0
