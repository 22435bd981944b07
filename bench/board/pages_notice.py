"""Part of `./board bench pages`: measures how much a staff notice to 10,000 members delays other notifications and mails.

Every member gets the notice by mail immediately. Each result is the longest delay during the delivery, minus the median delay
before it. The measurement ends when all members have their notification and MAILS mails are sent; the rest would go at the same
rate.
"""

import re
import sqlite3
import statistics
import subprocess
import tempfile
import time
from contextlib import closing
from pathlib import Path

import requests
from board_cli.services import SERVICES
from mail_server import MailServer
from running_board import EmbeddedBoard, embedded_board
from waiting import wait_until

from bench.report.table import Figures

MEMBERS, MAILS = 10_000, 500
TIMEOUT_SECONDS = 120.0
# A visitor may ask for 20 password mails in an hour.
PROBES_BEFORE, PROBES_MAX = 3, 20
NOTIFICATION, MAIL, PASSWORD = (
    f"a notice to {MEMBERS:,} delays {what} by, s" for what in ("a mention", "a mention's mail", "a password mail")
)
BOUNDS = dict.fromkeys((NOTIFICATION, MAIL, PASSWORD), 5.0)
# Signing up would hash 10,000 passwords, so the rows are written directly.
FILL = {
    "web": """
from board_web.accounts.models import User
from board_web.forum.mail.models import Subscription
users = User.objects.bulk_create(
    User(id=n, name=f"member{n}", folded_name=f"member{n}", email=f"member{n}@example.org", created_at=now()) for n in ids
)
Subscription.objects.bulk_create(
    Subscription(
        user=user, frequency="at_once", language="en", confirmed_email=user.email, unsubscribe_key=user.name, since=now()
    )
    for user in users
)
""",
    "notification": """
from notification.models import Member
Member.objects.bulk_create(Member(n, f"member{n}", now(), 1) for n in ids)
""",
}


def _fill(board: EmbeddedBoard) -> None:
    for name, script in FILL.items():
        program = f"from django.utils.timezone import now\nids = range(1, {MEMBERS} + 1)\n{script}"
        service, layout = SERVICES[name], board.layout
        command = layout.manage("shell", "--no-imports", "--command", program)
        subprocess.run(command, cwd=service.directory, env=layout.service_env(service), check=True)


def _count(board: EmbeddedBoard, cause: str) -> int:
    with closing(sqlite3.connect(board.layout.paths.database_file(SERVICES["notification"]))) as database:
        return database.execute("SELECT count(*) FROM notification WHERE cause = ?", [cause]).fetchone()[0]


def _probe(board: EmbeddedBoard, server: MailServer, name: str) -> Figures:
    """Mention a member and ask for their password link. Return how long each took to arrive."""
    with requests.Session() as browser:
        browser.trust_env, url = False, f"{board.urls['web']}/forgot"
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', browser.get(url, timeout=TIMEOUT_SECONDS).text)[0]
        began, first = time.monotonic(), len(server.texts)
        browser.post(url, {"csrfmiddlewaretoken": token, "name_or_email": name}, timeout=TIMEOUT_SECONDS).raise_for_status()
    cause, waits = f"article:{board.post(f'@{name}')['id']}", {}

    def have_all_arrived() -> bool:
        mail = "".join(server.texts[first:])
        for what, has_arrived in (
            (NOTIFICATION, _count(board, cause)),
            (MAIL, f"@{name}" in mail),
            (PASSWORD, "/reset?" in mail),
        ):
            if has_arrived:
                waits.setdefault(what, time.monotonic() - began)
        return len(waits) == len(BOUNDS)

    wait_until(have_all_arrived, f"the notification and the mails of {name}", TIMEOUT_SECONDS)
    return waits


def _delays(board: EmbeddedBoard, server: MailServer) -> Figures:
    notice, staff = board.post("공지")["id"], {"Authorization": f"Bearer {board.staff_token()}"}
    probes = (_probe(board, server, f"member{MEMBERS - number}") for number in range(PROBES_MAX))
    before, during = [next(probes) for _ in range(PROBES_BEFORE)], []
    board.ask("notification", "PUT", f"notices/{notice}", headers=staff).raise_for_status()
    began = time.monotonic()
    for waits in probes:
        during.append(waits)
        if _count(board, f"notice:{notice}") >= MEMBERS and len(server.texts) >= MAILS:
            break
    assert _count(board, f"notice:{notice}") >= MEMBERS, "the notice has not reached everybody"
    delays = {what: max(probe[what] for probe in during) - statistics.median(probe[what] for probe in before) for what in BOUNDS}
    return delays | {"mails of that notice in a second": len(server.texts) / (time.monotonic() - began)}


def measure_alone(rounds: int) -> list[Figures]:
    server = MailServer()
    with (
        server.up(),
        tempfile.TemporaryDirectory(prefix="board-bench-") as directory,
        embedded_board(Path(directory), environment=server.environment) as board,
    ):
        _fill(board)
        return [_delays(board, server)]
