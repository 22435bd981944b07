"""Browser test of an interactive lesson, taken by a new visitor on a phone, in Korean, with and without JavaScript.

A lesson explains one sentence about Kafka: the visitor predicts an outcome, and then runs an experiment (a "drill") on the real
cluster.

Korean labels: 메뉴 (menu), Kafka 강의 (Kafka lessons), 먼저 가입하기 (sign up first), 닉네임 (user name), 비밀번호 (password),
가입 (sign up), 글 하나 쓰기 (write one post).
"""

import secrets

import pytest
from board_lessons.drills import DRILLS
from browser.accessibility import violations
from browser.conftest import NewVisitor
from browser.visitor import PASSWORD
from expected_outages import expect_drill
from playwright.sync_api import expect

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
SENTENCE = (
    "여러 서비스가 이벤트를 생산하고 소비하면서"  # The lesson's statement: "As several services produce and consume events"
)
# The drill waits until the whole cluster is healthy, which takes long on a slow machine.
RUN_MS = 120_000


@pytest.mark.parametrize("script", [True, False], ids=["script", "no-script"])
def test_lesson_takes_a_prediction_runs_the_drill_and_explains_the_result(visitor: NewVisitor, script: bool) -> None:
    expect_drill()
    user = visitor(script=script, width=360)
    user.open("/").get_by_role("button", name="메뉴").click()
    user.page.get_by_role("link", name="Kafka 강의", exact=True).click()
    user.page.get_by_role("link", name=DRILLS["one-post"].title.ko).click()
    expect(user.page.get_by_role("heading", level=1)).not_to_contain_text(SENTENCE)
    sign_up = user.page.get_by_role("button", name="먼저 가입하기")
    if script:
        expect(sign_up).to_be_disabled()
    user.page.get_by_label("토픽에서 이벤트를 읽는다").check()  # The prediction: "It reads the event from the topic"
    sign_up.click()

    name = f"배우는이{secrets.token_hex(4)}"
    user.page.get_by_label("닉네임").fill(name)
    user.page.get_by_label("비밀번호").fill(PASSWORD)
    user.press("가입")
    expect(user.page.get_by_label("토픽에서 이벤트를 읽는다")).to_be_checked()
    user.page.get_by_role("button", name="글 하나 쓰기").click()

    # "It was as you predicted"
    expect(user.page.locator("#run [role=status]")).to_contain_text("예상과 같았습니다", timeout=RUN_MS)
    # What the lesson is about is on the screen together with its result.
    for lane in ("article-topic", "popular", "read-view"):
        expect(user.page.locator(".timeline").get_by_role("columnheader", name=lane)).to_be_in_viewport()
    expect(user.page.locator("#run [role=status]")).to_be_in_viewport()
    expect(user.page.get_by_text("popular가 그것을 읽었습니다")).to_be_visible()  # "popular read it"
    expect(user.page.get_by_role("heading", level=1)).to_contain_text(SENTENCE)
    if script:
        assert violations(user.page) == []
        assert user.page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    user.page.get_by_text("Kafka 도구로 해 보기").click()  # "Try it with Kafka's tools"
    expect(user.page.get_by_text("kafka-console-consumer.sh")).to_be_visible()
    user.open("/learn")
    expect(user.page.get_by_role("listitem").filter(has_text=SENTENCE)).to_contain_text("예상과 같음")  # "As predicted"
