"""Browser tests of the playground, which simulates three brokers in a page, both as an offline file and as a site.

`build()` makes both forms, and `served()` serves a directory over HTTP. A `Visitor` is a Playwright browser profile, which fails
the test on console errors. The simulation is deterministic: a seed and a "kind" (a mix of faults) give an event log with a fixed
hash, its digest. The element #promise counts the acknowledged records that were lost.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from axe_playwright_python.sync_playwright import Axe
from browser.accessibility import RULES
from browser.page_with_brokers import GUEST, build, served
from browser.visitor import Theme, Visitor
from playwright.sync_api import Browser, Page, expect
from simulation.scenario import run

pytestmark = pytest.mark.timeout(900)  # the first test also builds the page
FILE_BYTES_MAX, SITE_BROTLI_BYTES_MAX = 9_000_000, 5_000_000
FIREFOX_SECONDS = 300
LOOKS: tuple[tuple[Theme, int], ...] = (("light", 1280), ("dark", 360))  # Theme and width.
# The URL fragment of each part, and a selector that matches once the part has loaded.
PARTS_OF_PAGE = (
    ("", "#kill-leader:enabled"),
    ("#bugs", "#bugs a"),
    ("#examples", ".example"),
    ("#kind=process&seed=1", "#moment:enabled"),
)
# Brotli is in Node, which builds the page, and not in Python.
BROTLI = """
const { brotliCompressSync, constants } = require("node:zlib"), { readFileSync } = require("node:fs");
const options = { params: { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 } };
console.log(process.argv.slice(1).reduce((sum, path) => sum + brotliCompressSync(readFileSync(path), options).length, 0));
"""


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("page")
    if shutil.which("npm") is None:
        pytest.skip("there is no Node.js; on Debian and Ubuntu: apt-get install nodejs npm")
    build(directory)
    return directory


@pytest.fixture
def file(built: Path, tmp_path: Path) -> str:
    """The single file, in a directory with nothing else in it."""
    return Path(shutil.copy(built / "cluster.html", tmp_path)).as_uri()


@pytest.fixture
def reader(chromium: Browser) -> Iterator[Visitor]:
    with Visitor(chromium, "http://127.0.0.1", language="en") as visitor:
        yield visitor


def open_cluster(page: Page, address: str) -> None:
    page.goto(address)
    expect(page.locator("#kill-leader")).to_be_enabled()
    expect(page.locator("#promise")).to_have_text(re.compile(r"^0 of [1-9]\d* acknowledged records lost$"))


def assert_accessible_and_no_wider_than_the_screen(page: Page) -> None:
    for theme, width in LOOKS:
        page.emulate_media(color_scheme=theme)
        page.set_viewport_size({"width": width, "height": 900})
        found = Axe().run(page, options={"runOnly": RULES})
        assert found.violations_count == 0, f"{theme}, {width} px: {found.generate_report()}"
        assert page.evaluate("document.documentElement.scrollWidth") <= width, (theme, width)


def test_single_file_works_offline_and_shows_a_leader_failover(file: str, reader: Visitor) -> None:
    reader.page.context.set_offline(True)
    open_cluster(reader.page, file)
    press = reader.page.locator("#kill-leader")
    before = press.inner_text()
    press.click()
    expect(reader.page.locator("#events")).to_contain_text(re.compile(r"article-topic-0: leader \d → \d, epoch 1"))
    expect(press).not_to_have_text(before)
    reader.page.keyboard.press("r")  # Restarts the killed broker.
    expect(reader.page.locator("#map .off")).to_have_count(0)
    assert reader.page.locator("#promise").inner_text().startswith("0 of ")


def test_site_runs_under_a_strict_content_security_policy(built: Path, chromium: Browser) -> None:
    with served(built / "site") as (address, _), Visitor(chromium, address, language="ko") as reader:
        page = reader.open("/")
        expect(page.locator("#kill-leader")).to_be_enabled()
        assert page.locator("html").get_attribute("lang") == "ko"
        assert_accessible_and_no_wider_than_the_screen(page)


def test_lesson_reports_the_outcome_of_its_experiment(file: str, reader: Visitor) -> None:
    open_cluster(reader.page, file)
    lesson = reader.page.locator(".lesson").first
    press = lesson.get_by_role("button")
    expect(press).to_be_disabled()
    lesson.get_by_label("It hardly stops").check()
    press.click()
    expect(lesson.locator(".verdict")).to_contain_text("As you predicted. Broker")
    expect(lesson.locator(".verdict")).to_contain_text("0 were lost")


# Whether the simulated time has stood still for a second. It is polled.
STANDS_STILL = """() => {
  const now = document.getElementById("clock").textContent.split(" ")[0];
  if (now !== window.seen) [window.seen, window.since] = [now, performance.now()];
  return performance.now() - window.since > 1000;
}"""


def test_record_can_be_traced_and_time_paused_and_stepped(file: str, reader: Visitor) -> None:
    open_cluster(reader.page, file)
    reader.page.get_by_label("Key").fill("sora")
    reader.page.get_by_role("button", name="Send").click()
    expect(reader.page.locator("#journey")).to_contain_text("group read-view has read it")
    reader.page.get_by_role("button", name="Stop").click()
    reader.page.wait_for_function(STANDS_STILL)
    before = reader.page.evaluate("window.seen")
    for _ in range(30):
        reader.page.keyboard.press(".")  # One step of the simulation.
    reader.page.wait_for_function("before => document.getElementById('clock').textContent.split(' ')[0] !== before", arg=before)


def test_seed_gives_the_same_digest_in_the_browser_as_in_python(file: str, reader: Visitor) -> None:
    reader.page.goto(f"{file}#kind=process&seed=1")
    expect(reader.page.locator("#run-command")).to_have_text("./board simulate --kind process --seed 1")
    expect(reader.page.locator("#run-digest")).to_contain_text(run(1, "process").digest)
    reader.page.locator("#back").click()
    expect(reader.page.locator("#lines [aria-current]")).to_have_count(1)
    assert_accessible_and_no_wider_than_the_screen(reader.page)


def test_planted_bug_opens_a_run_that_shows_the_failure(file: str, reader: Visitor) -> None:
    reader.page.goto(f"{file}#bugs")
    reader.page.locator("#bugs a").first.wait_for()
    assert_accessible_and_no_wider_than_the_screen(reader.page)
    reader.page.get_by_role("link", name="Followers that cut off too much").click()
    expect(reader.page.locator("#run-verdict")).to_contain_text("It ended here: ")


def test_examples_run_and_an_endless_example_is_stopped(file: str, reader: Visitor) -> None:
    reader.page.goto(f"{file}#examples")
    example = reader.page.locator(".example").first
    expect(reader.page.locator("#status")).to_have_text("")
    assert_accessible_and_no_wider_than_the_screen(reader.page)
    first_output = example.locator("output").inner_text()
    example.get_by_role("button", name="Run").click()
    expect(example.get_by_role("button", name="Run")).to_be_enabled()
    assert example.locator("output").inner_text() == first_output
    example.locator("textarea").fill("while True: pass")
    example.get_by_role("button", name="Run").click()
    expect(example.locator("output")).to_contain_text("did not end")


@pytest.mark.soak
@pytest.mark.parametrize(("part", "ready"), PARTS_OF_PAGE)
def test_every_part_is_accessible_in_korean_too(built: Path, chromium: Browser, part: str, ready: str) -> None:
    with Visitor(chromium, "http://127.0.0.1", language="ko") as reader:
        page = reader.open(f"{(built / 'cluster.html').as_uri()}{part}")
        page.locator(ready).first.wait_for()
        assert page.locator("html").get_attribute("lang") == "ko"
        assert_accessible_and_no_wider_than_the_screen(page)


def test_file_and_site_stay_within_their_size_budgets(built: Path) -> None:
    assert (built / "cluster.html").stat().st_size <= FILE_BYTES_MAX
    files = [str(path) for path in (built / "site").rglob("*") if path.is_file()]
    done = subprocess.run(["node", "-e", BROTLI, *files], capture_output=True, text=True, timeout=200, check=True)
    assert int(done.stdout) <= SITE_BROTLI_BYTES_MAX


def test_playground_runs_in_firefox(built: Path, tmp_path: Path) -> None:
    """Playwright cannot drive this Firefox, so the page GUEST kills the leader and posts what it saw to `reports`."""
    firefox = shutil.which("firefox-esr") or shutil.which("firefox")
    if firefox is None:
        pytest.skip("there is no Firefox; on Debian: apt-get install firefox-esr")
    with served(built / "site") as (address, reports):
        command = [firefox, "--headless", "--no-remote", "--profile", str(tmp_path), f"{address}{GUEST}"]
        # Firefox checks who owns its home directory.
        with subprocess.Popen(command, env=os.environ | {"HOME": str(tmp_path)}, stderr=subprocess.DEVNULL) as process:
            try:
                seen = reports.get(timeout=FIREFOX_SECONDS)
            finally:
                process.terminate()
    assert seen["before"] != seen["after"]
    assert re.match(r"0 of [1-9]", seen["promise"])
