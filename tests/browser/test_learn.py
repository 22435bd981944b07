"""A lesson as somebody takes it who has the address and nothing else: on a phone, in Korean, with and without JavaScript."""

import re
import secrets

import pytest
from browser.conftest import NewVisitor
from browser.visitor import PASSWORD
from playwright.sync_api import expect

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
SENTENCE = "여러 서비스가 이벤트를 생산하고 소비하면서"
# The drill waits until the whole cluster is in order, which a slow machine takes its time for.
RUN_MS = 120_000


@pytest.mark.parametrize("script", [True, False], ids=["script", "no-script"])
def test_predict_press_see_why(visitor: NewVisitor, script: bool) -> None:
    one = visitor(script=script, width=360)
    one.open("/").get_by_role("button", name="메뉴").click()
    one.page.get_by_role("link", name="배우기").click()
    one.page.get_by_role("link", name=re.compile(SENTENCE)).click()
    sign_up = one.page.get_by_role("button", name="먼저 가입하기")
    if script:
        expect(sign_up).to_be_disabled()
    one.page.get_by_label("토픽에서 이벤트를 읽는다").check()
    sign_up.click()

    name = f"배우는이{secrets.token_hex(4)}"
    one.page.get_by_label("닉네임").fill(name)
    one.page.get_by_label("비밀번호").fill(PASSWORD)
    one.press("가입")
    expect(one.page.get_by_label("토픽에서 이벤트를 읽는다")).to_be_checked()
    one.page.get_by_role("button", name="글 하나 쓰기").click()

    expect(one.page.locator("#run [role=status]")).to_contain_text("예상과 같았습니다", timeout=RUN_MS)
    # What the lesson is about is on the screen together with its result.
    for column in ("끝 오프셋", "popular", "read-view"):
        expect(one.page.get_by_role("columnheader", name=column)).to_be_in_viewport()
    expect(one.page.locator("#run [role=status]")).to_be_in_viewport()
    expect(one.page.get_by_text("이벤트는 article-topic으로 나갑니다")).to_be_visible()
    one.page.get_by_text("Kafka 도구로 해 보기").click()
    expect(one.page.get_by_text("kafka-console-consumer.sh")).to_be_visible()
    one.open("/learn")
    expect(one.page.get_by_role("listitem").filter(has_text=SENTENCE)).to_contain_text("예상과 같음")
