"""`./board pictures`: takes a screenshot of every page of a running board, in both languages and themes, wide and narrow.

They are for reviewing changes to the pages by eye. The automatic checks are in tests/browser.
"""

import argparse
import getpass
import itertools
import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1] / "tests"
sys.path[:0] = [str(TESTS), str(TESTS / "support")]

from browser.visitor import BrowserMissing, Visitor, open_chromium  # noqa: E402

LANGUAGES, THEMES, WIDTHS = ("ko", "en"), ("light", "dark"), (1280, 360)


def main() -> int:
    parser = argparse.ArgumentParser(prog="./board pictures", description=__doc__)
    parser.add_argument("directory", type=Path, nargs="?", default=Path("data/pictures"))
    parser.add_argument("--url", default="http://127.0.0.1:8000", help="the board's address (default: %(default)s)")
    parser.add_argument("--staff", metavar="NAME", help="log in as this member of staff, and take their pages too")
    arguments = parser.parse_args()
    arguments.directory.mkdir(parents=True, exist_ok=True)
    try:
        with open_chromium() as chromium, Visitor(chromium, arguments.url) as member:
            if arguments.staff:
                member.log_in(arguments.staff, getpass.getpass())
            else:
                member.sign_up()
            for language, theme, width in itertools.product(LANGUAGES, THEMES, WIDTHS):
                with Visitor(chromium, arguments.url, language=language, theme=theme, width=width) as visitor:
                    pages = visitor.paths()
                    further = visitor.further_paths(pages) | (visitor.staff_paths(pages) if arguments.staff else {})
                    for name, path in (pages | further).items():
                        if name not in pages:
                            visitor.is_also(member)
                        picture = arguments.directory / f"{name}-{language}-{theme}-{width}.png"
                        visitor.open(path).screenshot(path=picture)
                        print(picture)
    except BrowserMissing as missing:
        print(missing, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
