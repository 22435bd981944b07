"""The command `./board page`: builds the playground, a web page that runs three simulated Kafka brokers in the browser.

It writes a static site (`dist/site`) and a self-contained file (`dist/cluster.html`). Neither fetches anything from elsewhere.
The Python runtime and the bytecode that the page's Web Worker loads come from `parts.py`.
"""

import argparse
import base64
import gzip
import hashlib
import html
import json
import re
import shutil
import sys
import webbrowser
from pathlib import Path

from board_cli.errors import CliError
from board_cli.terminal import Terminal, working
from markdown_it import MarkdownIt
from parts import ROOT, parts
from playground.replay import SHOWN_IN
from simulation.scenario import KINDS

WEB, DIST = ROOT / "playground/web", ROOT / "dist"
SCRIPTS = ("map.js", "lesson.js", "worker.js", "live.js", "replay.js", "examples.js")
BOARD_STYLES = ROOT / "services/web/src/board_web/forum/pages/static/styles"
EXAMPLES = {"en": ROOT / "docs/examples.md", "ko": ROOT / "docs/examples.ko.md"}
EXAMPLE = re.compile(r"```python\n(.*?)```\n\n```text\n(.*?)```\n", re.DOTALL)
# Block quotes in the examples document are notes for readers of the manual, and are left out of the page.
BLOCK_QUOTE = re.compile(r"^>.*\n", re.MULTILINE)


def read(name: str) -> str:
    return (WEB / name).read_text("utf-8")


def styles() -> str:
    """Return the page's CSS: the board's design tokens and base rules, followed by `page.css`."""
    return "".join((BOARD_STYLES / name).read_text("utf-8") for name in ("_tokens.css", "base.css")) + read("page.css")


def script(place: str) -> str:
    """Concatenate the page's data and scripts. `place` names the script that locates the worker's files."""
    bugs = [{"name": name, "kind": kind, "seed": seed} for name, (kind, seed) in SHOWN_IN.items()]
    values = {"TEXTS": json.loads(read("texts.json")), "BUGS": bugs, "KINDS": list(KINDS)}
    data = "".join(f"const {name} = {json.dumps(value, ensure_ascii=False)};\n" for name, value in values.items())
    return '"use strict";\n' + data + "".join(map(read, (*SCRIPTS, place, "page.js")))


def examples() -> str:
    """Render the documentation's examples as HTML, with editable code and a button to run it."""
    markdown, sections = MarkdownIt().enable("table"), []
    for language, path in EXAMPLES.items():
        prose, *others = EXAMPLE.split(BLOCK_QUOTE.sub("", path.read_text("utf-8")))
        section = markdown.render(prose)
        for number, (code, output, prose) in enumerate(zip(others[::3], others[1::3], others[2::3], strict=True), 1):
            section += example(code, output, number) + markdown.render(prose)
        sections.append(f'<section class="examples" data-view="examples" lang="{language}" hidden>\n{section}</section>\n')
    return "".join(sections)


def example(code: str, output: str, seed: int) -> str:
    field = f'<textarea rows="{code.count(chr(10))}" spellcheck="false" aria-label="Python">{html.escape(code)}</textarea>'
    buttons = '<p class="press"><button type="button" class="primary"></button><button type="button"></button></p>'
    return f'<div class="example" data-seed="{seed}">{field}{buttons}<output>{html.escape(output)}</output></div>\n'


def page(head: str, scripts: str) -> str:
    return (
        read("index.html").replace("<!--head-->", head).replace("<!--examples-->", examples()).replace("<!--scripts-->", scripts)
    )


def policy(scripts: str, styles: str, connections: str, workers: str) -> str:
    """Return the page's Content-Security-Policy as a `<meta>` element."""
    rules = f"script-src {scripts} 'wasm-unsafe-eval'; style-src {styles}; connect-src {connections}; worker-src {workers}"
    content = f"default-src 'none'; {rules}; base-uri 'none'; form-action 'none'"
    return f'<meta http-equiv="Content-Security-Policy" content="{content}">'


def write_site(directory: Path, found: dict[str, bytes]) -> None:
    if directory.exists() and not (directory / "engine.js").exists():
        raise CliError(f"{directory} is something else than this page; choose another place with --output DIR")
    shutil.rmtree(directory, ignore_errors=True)
    (directory / "parts").mkdir(parents=True)
    for name, data in found.items():
        (directory / "parts" / name).write_bytes(data)
    head = policy("'self'", "'self'", "'self'", "'self'") + '\n<link rel="stylesheet" href="page.css">'
    (directory / "index.html").write_text(page(head, '<script src="page.js"></script>'), "utf-8")
    (directory / "page.css").write_text(styles(), "utf-8")
    (directory / "page.js").write_text(script("site.js"), "utf-8")
    (directory / "engine.js").write_text(read("engine.js"), "utf-8")


def write_file(path: Path, found: dict[str, bytes]) -> None:
    """Write the page as one file with everything embedded. The worker and Python are loaded from `blob:` URLs."""
    style, code = styles(), script("file.js")
    head = policy(f"{hashed(code)} blob:", hashed(style), "'none'", "blob:") + f"\n<style>{style}</style>"
    inside = [f'<script type="text/plain" id="engine">{read("engine.js")}</script>']
    for name, data in found.items():
        packed = base64.b64encode(gzip.compress(data, 9, mtime=0)).decode()
        inside.append(f'<script type="text/plain" data-part="{name}">{packed}</script>')
    path.write_text(page(head, "\n".join([*inside, f"<script>{code}</script>"])), "utf-8")


def hashed(text: str) -> str:
    """Return the Content-Security-Policy hash that allows exactly this inline script or style."""
    return f"'sha256-{base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()}'"


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="./board page", description="Build the page that has three brokers in it.")
    parser.add_argument("--open", action="store_true", help="show it in the browser")
    parser.add_argument("--output", type=Path, default=DIST, metavar="DIR", help="where it goes (default: dist)")
    options = parser.parse_args(argv)
    directory = options.output.expanduser().resolve()
    file, site = directory / "cluster.html", directory / "site"
    try:
        found = parts()
    except (CliError, OSError) as error:
        return failed(str(error))
    try:
        write_site(site, found)
        with working("compressing the page"):
            write_file(file, found)
    except CliError as error:
        return failed(str(error))
    except OSError as error:
        return failed(f"{error.filename} cannot be written: {error.strerror}; choose another place with --output DIR")
    Terminal().say(f"{file}   one file, opens with a double click")
    Terminal().say(f"{site}   the same for a web server")
    if options.open:
        webbrowser.open(file.as_uri())
    return 0


def failed(why: str) -> int:
    Terminal(stderr=True).say(f"board: {why}")
    return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
