"""The second scenario of the long-run test: a club uses its board at a steady rate, on the real clock."""

import time
from pathlib import Path

from waiting import wait_until
from year.operating import operated_board

SAMPLES = 120
# However long the run is, it has about this many backups, and this many purges by the board's own timer.
BACKUPS, PURGES = 4, 3


def run(directory: Path, csv: Path, minutes: float, rounds_per_minute: float) -> None:
    seconds = minutes * 60
    purge = {"BOARD_PURGE_SECONDS": str(max(600, int(seconds / (PURGES + 0.5))))}
    with operated_board(directory, csv, wait_until, purge) as operator:
        club, began, backups = operator.club, time.monotonic(), 0
        while (elapsed := time.monotonic() - began) < seconds:
            club.use()
            if elapsed >= len(operator.samples) * seconds / SAMPLES:
                club.wait_for_mail_about(club.posts[-1])
                operator.measure()
            if elapsed >= (backups + 0.5) * seconds / BACKUPS:
                operator.back_up()
                backups += 1
            time.sleep(max(0.0, began + len(club.posts) * 60 / rounds_per_minute - time.monotonic()))
        club.wait_for_mail_about(club.posts[-1])
        operator.measure()
        operator.check_health()
        club.check_each_post_was_mailed_once(club.mailed_at_once)
