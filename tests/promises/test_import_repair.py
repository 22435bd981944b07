"""Release 1.0.0 imports an archive into a private board, members use it, and today's import repairs it."""

import site
import subprocess
import venv
from pathlib import Path

import pytest
from board_cli.installation import tinykraft
from peers.earlier import export
from running_board import COMMAND_TIMEOUT_SECONDS, EmbeddedBoard

pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]
RELEASE = "ac382efe"
HTML = "Content-Type: text/html\n"


def mail(day, sender, subject, body, headers=""):
    envelope = f"From club  Tue Jul {day:2} 11:29:44 2012\nMessage-ID: <{day}@example.org>\n"
    return f"{envelope}From: {sender} <secretary@example.org>\nSubject: {subject}\n{headers}\n{body}\n\n"


ARCHIVE = [
    mail(1, "Gil Old", "Hike", "<div>We meet at nine.</div>", HTML),
    mail(2, "Hal New", "Re: Hike", "<div>Bring boots.</div>", f"{HTML}In-Reply-To: <1@example.org>\n"),
    mail(3, "Hal New", "Odp: Hike", "I come too."),
    mail(4, "Gil Old", "Re: Odp: Hike", "Welcome.", "In-Reply-To: <3@example.org>\n"),
    mail(5, "Hal New", "Dues", "They stay."),
    mail(6, "Gil Old", "Odp: Dues", "Good."),
    mail(7, "Hal New", "Mistake", "<div>Never mind.</div>", HTML),
]


def install_release(checkout: Path) -> Path:
    """Return an interpreter that imports the release's code, and the third-party packages of this environment."""
    venv.create(checkout / ".venv", symlinks=True)
    export(RELEASE, checkout)
    (packages,) = checkout.glob(".venv/lib/python*/site-packages")
    # Python reads no .pth file in a directory that one names, so today's sources stay off the path.
    paths = [*checkout.glob("*/src"), *checkout.glob("*/*/src"), *site.getsitepackages()]
    (packages / "release.pth").write_text("".join(f"{path}\n" for path in paths), "utf-8")
    python = checkout / ".venv/bin/python"
    # The release's web server is no longer a dependency.
    install = [python, "-m", "pip", "install", "--constraint", checkout / "constraints.txt", "waitress"]
    subprocess.run(install, timeout=COMMAND_TIMEOUT_SECONDS, check=True)
    return python


def test_import_repairs_the_texts_of_1_0_0_and_keeps_what_members_did(tmp_path):
    board = EmbeddedBoard(tmp_path / "data", brokers=1)
    (tmp_path / "club.mbox").write_text("".join(ARCHIVE))
    arguments = ("--board", "archive", str(tmp_path / "club.mbox"))

    def posts():
        return {post["title"]: post for post in board.made("read-view", "GET", "articles", by=1, board_id=board_id)["items"]}

    def comments(post):
        return board.made("comment", "GET", "comments", by=1, article_id=post["id"])["items"]

    with board.reserved_ports:
        python = install_release(tmp_path / "release")
        python.with_name("tinykraft").symlink_to(tinykraft())  # The copy has no programs of its own.

        def run_release(command, *words):
            program = [python, "-m", "board_cli", command, "--data", board.layout.data, *words]
            output = subprocess.check_output(program, env=board.environment, text=True, timeout=COMMAND_TIMEOUT_SECONDS)
            return output.strip()

        try:
            run_release("up", "--detach", "--brokers", "1", "--port-base", str(board.layout.port_base))
            staff = {"Authorization": f"Bearer {run_release('token', 'chair', '--staff')}"}
            fields = {"slug": "archive", "name_ko": "옛 글", "name_en": "Archive", "reading": "members"}
            board_id = board.made("article", "POST", "boards", fields, headers=staff)["id"]
            run_release("import", *arguments)
            before = posts()
            assert set(before) == {"Hike", "Odp: Hike", "Dues", "Odp: Dues", "Mistake"} and before["Hike"]["excerpt"] == "…"
            board.like(before["Hike"]["id"], 1)
            board.comment(before["Odp: Dues"]["id"])
            board.made("article", "DELETE", f"articles/{before['Mistake']['id']}", headers=staff)
            run_release("down")
            board.log_files.new_lines()  # What that release has logged is not judged.

            board.up()
            assert "moved to the right thread: 2" in board.must("import", "--dry-run", *arguments)
            assert "Odp: Hike" in posts()
            assert "(Odp: Dues): it stays in a wrong thread" in board.must("import", *arguments)

            hike = posts()["Hike"]
            assert (hike["id"], hike["excerpt"], hike["like_count"]) == (before["Hike"]["id"], "We meet at nine.", 1)
            thread = [(comment["content"], comment["writer_id"] == hike["writer_id"]) for comment in comments(hike)]
            assert thread == [("Bring boots.", False), ("I come too.", False), ("Welcome.", True)]
            remaining = board.made("article", "GET", "articles", by=1, board_id=board_id)["items"]
            assert [post["id"] for post in remaining] == [before[title]["id"] for title in ("Odp: Dues", "Dues", "Hike")]
            assert len(comments(before["Odp: Dues"])) == 1
            assert len(board.made("search", "GET", "search", by=1, q="boots")["items"]) == 1
            assert "duplicates, or imported earlier: 7" in board.must("import", *arguments)
            assert "no difference" in board.must("verify")
        finally:
            board.down()
