"""The part of the stored story that needs format 13: the site's look and mode, a mail server, small pictures, a backup's note.

`write_data` tells it to a release and records `observe`; `test_data` expects the same of today's code. The story has no set-up
link, because a board with staff cannot have one.
"""

import hashlib
import json
import re
from typing import Any

import requests
from photos import photo
from promises.club import WRITER, Browser
from promises.private_club import logged_in
from promises.stored import Services
from running_board import RunningBoard
from waiting import TIMEOUT_SECONDS

Json = dict[str, Any]
NAME, ACCENT, MAIL_PASSWORD = "산악회 Hikers", "plum", "relay after commit"
# The first releases with this module had it at the top of the package.
IMPORT_SMTP = """
try:
    from board_web.forum.mail import smtp
except ImportError:
    from board_web import smtp
"""
# The form would send a test message first. The server is never used, because BOARD_SMTP_URL takes precedence.
STORE_MODE_AND_MAIL_SERVER = f"""{IMPORT_SMTP}
from django.test import override_settings
from board_web.base.site.current import current
current.change(mode="club")
with override_settings(SMTP=None):
    smtp.store(smtp.Server("127.0.0.1", 2525, smtp.STARTTLS, "hikers", "board@example.org", {MAIL_PASSWORD!r}))
"""
# No page shows the mail server's password, which is encrypted with the board's secret key.
PRINT_STORED = f"""{IMPORT_SMTP}
import json, re
from board_web.base.site.current import current
from board_web.club.staff import health_notes
has_note = bool(re.search(r"[0-9]{{4}}-[0-9]{{2}}-[0-9]{{2}}", health_notes.backup().text))
print(json.dumps({{"mode": current.load().mode, "mail_server": smtp.stored().arguments(), "knows_backup": has_note}}))
"""


def tell_story(board: RunningBoard, services: Services, picture_url: str) -> Json:
    """Staff choose a name, a colour, a logo and an avatar. Return the story with what the release shows of it."""
    staff = logged_in(board, WRITER)
    staff.send("/mod/site", {"logo": ("logo.jpg", photo())}, site_name=NAME, accent=ACCENT)
    staff.send("/settings/profile", {"picture": ("me.jpg", photo())}, about="")
    services.manage("web", "shell", "--no-imports", "--command", STORE_MODE_AND_MAIL_SERVER)
    avatar_url = re.findall(r"/members/\d+/picture/\w+", staff.get("/settings/profile").text)[0]
    story = {"thumbnail": f"{picture_url}/thumbnail", "avatar": avatar_url}
    observed = observe(board, services, story)
    assert (observed["name"], observed["accent"], observed["mode"]) == (NAME, ACCENT, "club")
    assert observed["mail_server"]["password"] == MAIL_PASSWORD
    return story | {"observed": observed}


def observe(board: RunningBoard, services: Services, story: Json) -> Json:
    page = Browser(board).get("/login").text
    return json.loads(services.manage("web", "shell", "--no-imports", "--command", PRINT_STORED)) | {
        "name": board.made("web", "GET", "site")["name"],
        "accent": re.findall(r'data-accent="(\w+)"', page)[0],
        "logo": _digest_of(board, re.findall(r"/logo/\w+", page)[0]),
        # The first fixture of format 13 has no avatar.
        **{name: _digest_of(board, story[name]) for name in ("thumbnail", "avatar") if name in story},
    }


def _digest_of(board: RunningBoard, path: str) -> str:
    answer = requests.get(board.urls["web"] + path, allow_redirects=False, timeout=TIMEOUT_SECONDS)
    assert (answer.status_code, answer.headers["Content-Type"]) == (200, "image/webp"), path
    return hashlib.sha256(answer.content).hexdigest()
