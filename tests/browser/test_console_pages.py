"""Browser tests of the console's detail pages on a real board: records, their posts, and the replay of a dead letter.

The console is the site's set of pages about its Kafka cluster. A dead letter is a record that a consumer group could not process.
read-view keeps the lists of posts in Valkey. /console/journey/ID traces a post's event through the consumer groups.

`board` is the running site: `post()` and `like(post, user)` write through its REST API, `made(...)` sends any request, and
`must(...)` runs a `./board` command. `violations(page)` lists accessibility faults, and `transfers(page)` collects the sizes of
responses.

Korean labels: 레코드 보기 (view the record), 콘솔에서 보기 (view in the console), 다시 처리 (process again).
"""

from collections.abc import Iterator

import log_guard
import pytest
from board_cli.services import GROUPS
from browser.accessibility import violations
from browser.conftest import NewVisitor
from browser.test_quality import transfers
from browser.visitor import Theme, Visitor
from playwright.sync_api import Locator, expect
from redis import Redis
from repeats import soak_after
from running_board import EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
CONSOLE_BYTES_MAX = 45_000
PATHS = (
    "/console/topics",
    "/console/topics/article-topic",
    "/console/topics/article-topic/0",
    "/console/topics/article-topic/0?live",
    "/console/topics/article-topic/0?offset=999999",
    "/console/groups",
    "/console/groups/read-view",
    "/console/groups/board.queue.web-jobs",
    "/console/queues",
    "/console/transactions",
    "/console/quorum",
    "/console/outbox",
    "/console/dead-letters",
)


@pytest.mark.parametrize(
    ("theme", "width", "language"),
    soak_after(1, [("dark", 360, "ko"), ("light", 1280, "ko"), ("light", 360, "en"), ("dark", 1280, "en")]),
)
def test_pages_are_accessible_and_do_not_scroll_sideways(visitor: NewVisitor, theme: Theme, width: int, language: str) -> None:
    user = visitor(theme=theme, width=width, language=language)
    for path in (*PATHS, f"/console/journey/{user.paths()['post'].rpartition('/')[2]}"):
        page = user.open(path)
        for details in page.locator("details").all()[:3]:
            details.locator("summary").click()
        assert violations(page) == [], path
        assert page.evaluate("document.documentElement.scrollWidth") <= width, path


def test_first_visit_stays_within_the_byte_budget(visitor: NewVisitor) -> None:
    user = visitor()
    sizes = transfers(user.page)
    user.open("/console/topics/article-topic/0")
    user.page.wait_for_load_state("networkidle")
    assert 1000 < sum(sizes) <= CONSOLE_BYTES_MAX


@pytest.mark.parametrize("script", [True, False])
def test_post_links_to_its_record_and_the_record_links_back(visitor: NewVisitor, script: bool) -> None:
    user = visitor(script=script)
    user.join()
    title = f"기록 {user.name}"
    path = user.write(title)
    record_link = user.page.get_by_role("link", name="레코드 보기")
    wait_until(lambda: bool(user.open(path)) and record_link.count() == 1, "the address of the post in the log")
    record_link.click()
    user.page.wait_for_url("**/console/topics/**")
    record = user.page.locator(".near")  # The record that the link points to.
    # The page omits the record or its post's title if a broker or a service answers late. Reload until the title is there.
    wait_until(lambda: record.get_by_role("link", name=title).count() == 1 or not user.page.reload(), "the record")
    expect(record).to_contain_text(title)
    record.locator("summary").click()
    expect(record.locator("pre")).to_contain_text('"article_id"')
    record.get_by_role("link", name=title).click()
    expect(user.page.get_by_role("heading", name=title, level=1)).to_be_visible()
    user.page.get_by_role("link", name="콘솔에서 보기").click()
    user.page.wait_for_url("**/console/journey/**")
    groups = user.page.locator(".journey .done", has_text="읽음")  # "Consumed"
    wait_until(lambda: bool(user.page.reload()) and groups.count() == len(GROUPS), "every group")


def test_open_partition_page_shows_new_records(visitor: NewVisitor, board: EmbeddedBoard) -> None:
    reader = visitor()
    article = board.post(f"실시간 {reader.name}")
    wait_until(lambda: event_of(board, article["id"]), "its event")
    partition = event_of(board, article["id"])["partition"]
    page = reader.open(f"/console/topics/article-topic/{partition}?live")
    newest_record = page.locator(".records li").first
    expect(newest_record).to_be_visible()
    previous_position = newest_record.locator(".at").inner_text()
    board.like(article["id"], 2)
    expect(newest_record).to_contain_text("article.liked")
    assert newest_record.locator(".at").inner_text() != previous_position


def test_search_continues_in_place_and_leads_to_a_whole_record(visitor: NewVisitor) -> None:
    page = visitor(width=360, language="en").open("/console/topics/article-topic/search")
    page.get_by_label("Event type").fill("article.created")
    page.get_by_label("Event type").press("Enter")
    page.wait_for_url("**/search?*")
    places, more = page.locator("#results .line > a:first-child"), page.get_by_role("link", name="Continue the search")
    more.click()
    expect(places.nth(25)).to_be_visible()  # One step finds at most 25.
    expect(page.get_by_role("button", name="Pause the search")).to_be_hidden()
    assert len(set(places.all_inner_texts())) == places.count()
    assert violations(page) == []
    assert page.evaluate("document.documentElement.scrollWidth") <= 360
    page.locator("#results li:has(details) .line > a").first.click()
    page.wait_for_url("**/article-topic/*/*")
    # The page omits the value if the article service answers late.
    wait_until(lambda: page.locator("#value").count() == 1 or not page.reload(), "the value")
    expect(page.locator("#value")).to_contain_text('"type": "article.created"')
    assert violations(page) == []
    assert page.evaluate("document.documentElement.scrollWidth") <= 360


def event_of(board: EmbeddedBoard, article_id: str) -> dict[str, int]:
    """Return the partition and offset of the post's last event, or an empty dict if there is none yet."""
    return dict(board.made("read-view", "GET", f"articles/{article_id}")["event"] or {})


# The replay of a dead letter.


@pytest.fixture
def staff(visitor: NewVisitor, board: EmbeddedBoard) -> Visitor:
    """A logged-in visitor who has been made staff."""
    user = visitor()
    user.join()
    board.must("token", user.name, "--staff", "--existing")
    return user


@pytest.fixture
def valkey(board: EmbeddedBoard) -> Iterator[Redis]:
    with Redis(port=board.layout.port_numbers.valkey_port, decode_responses=True) as client:
        yield client


def test_replayed_dead_letter_takes_effect_once(staff: Visitor, visitor: NewVisitor, board: EmbeddedBoard, valkey: Redis) -> None:
    """The post's document in Valkey is corrupted, so a like does not reach the lists until the document is repaired."""
    log_guard.expect("read-view*", "article.liked has no effect", traceback=True)
    log_guard.expect("read-view-worker", "dead letter from article-topic-.*'two'")
    title = f"데드 레터 {staff.name}"
    article = board.post(title)
    wait_until(lambda: event_of(board, article["id"]), "its event")
    (key,) = valkey.scan_iter(f"read_view:*:document:article:{article['id']}", count=10_000)
    intact_document = valkey.get(key)
    assert intact_document is not None
    valkey.set(key, '{"likes":{"version":"two"}}')
    board.like(article["id"], 2)
    letter = staff.page.locator(".records li", has_text="read-view")
    wait_until(lambda: bool(staff.open("/console/dead-letters")) and letter.count() == 1, "a dead letter")
    # The document is still corrupt, so the replay "failed again".
    handle_again(letter, staff.page.get_by_role("alert").filter(has_text="다시 실패해서"))
    valkey.set(key, intact_document)
    reader = visitor()
    assert likes(reader, title) == "0"
    handle_again(letter, staff.page.get_by_text("그룹이 레코드를 처리했습니다."))  # "The group has processed the record."
    expect(letter).to_have_count(0)
    assert likes(reader, title) == "1"
    # The consumer group has kept processing the records after the dead letter.
    board.like(article["id"], 3)
    wait_until(lambda: likes(reader, title) == "2", "the next like")


def handle_again(letter: Locator, answer: Locator) -> None:
    """Click the dead letter's replay button until `answer` appears. A click can time out on a slow machine."""

    def is_answered() -> bool:
        letter.get_by_role("button", name="다시 처리").click()
        letter.page.wait_for_load_state()
        return answer.count() == 1

    wait_until(is_answered, "the group's answer")


def likes(reader: Visitor, title: str) -> str:
    """Return the like count that the list of posts shows for this title."""
    return reader.open("/b/free").locator(".posts li", has_text=title).locator("[data-count=like_count]").inner_text()
