"""Part of `./board bench pages`: measures the CPU time that private boards add to a member's pages.

The same pages are measured with all boards public, and with one board restricted to members and another to staff. The member then
may not read everything, so every service has to filter.
"""

import time

from board_rules.reading.lease import RENEW_SECONDS
from running_board import EmbeddedBoard

from bench.board import pages_post
from bench.board.pages_post import LONE_PAUSE_SECONDS, LONE_REQUESTS, REQUESTS
from bench.harness.usage import process_trees
from bench.report.table import Figures

HOME, LIST, HOT_POST, POST = PAGES = ("front page", "list", "post page in a crowd", "post page alone")
ROW = "CPU of a member's {} with private boards, all processes, {}"
BOUNDS = {ROW.format(page, "x public"): 1.2 for page in PAGES}
WARM_UP_REQUESTS, ROUNDS_MAX = 3, 3


def measure(board: EmbeddedBoard, rounds: int) -> list[Figures]:
    pages_post.member_session(board)  # The first who signs up may become staff.
    member, post = pages_post.member_session(board), f"/a/{pages_post.create_discussed_post(board)}"
    staff = {"Authorization": f"Bearer {board.staff_token()}"}
    pids = process_trees(process["pid"] for process in board.processes().values())
    back_to_back, alone = (2 * REQUESTS, 0.0), (LONE_REQUESTS, LONE_PAUSE_SECONDS)
    cases = {POST: (post, alone), HOT_POST: (post, back_to_back), HOME: ("/", back_to_back), LIST: ("/b/free", back_to_back)}

    def costs(first_board: str, second_board: str) -> dict[str, float]:
        for board_id, reading in enumerate((first_board, second_board), 1):
            board.made("article", "PATCH", f"boards/{board_id}", {"reading": reading}, headers=staff)
        time.sleep(RENEW_SECONDS)
        found = {}
        for page, (path, (count, pause)) in cases.items():
            pages_post.request_cpu_ms(pids, member, board.urls["web"] + path, WARM_UP_REQUESTS, pause)
            found[page] = pages_post.request_cpu_ms(pids, member, board.urls["web"] + path, count, pause)
        return found

    pages_post.wait_until_idle(pids)
    figures = []
    for _ in range(min(rounds, ROUNDS_MAX)):
        # The public half comes last, so that the other parts of the benchmark find nothing private.
        private, public = costs("members", "staff"), costs("everybody", "everybody")
        figures.append(
            {ROW.format(page, "ms"): private[page] for page in PAGES}
            | {ROW.format(page, "x public"): private[page] / public[page] for page in PAGES}
        )
    return figures
