"""`./board staff NAME`: make somebody who has signed up staff, who may delete posts of others and start drills from afar."""

import argparse

from demo.people import make_staff
from demo.state import require_running
from demo.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    make_staff(layout, arguments.name)
    Terminal().say(f"{arguments.name} is staff now")
    return 0
