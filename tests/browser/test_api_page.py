"""The page /api and its OpenAPI document, on a seeded board."""

import re
from collections.abc import Callable
from typing import Any

import pytest
import requests
import schemathesis
from browser.accessibility import violations
from browser.visitor import PASSWORD, Visitor
from playwright.sync_api import Locator, Page, expect
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard
from waiting import wait_until

EXAMPLE_WRITER = 80  # The number of this file's account.


def execute(page: Page, operation: Locator, method: str) -> Any:
    """Press Execute, and return the response."""
    with page.expect_response(lambda response: response.request.method == method) as caught:
        operation.get_by_role("button", name="Execute").click()
    return caught.value


def test_a_member_gets_a_token_posts_and_follows_the_event(visitor: Callable[..., Visitor], board: EmbeddedBoard) -> None:
    member = visitor(width=360, theme="dark")
    member.join()
    urls: list[str] = []
    member.page.on("request", lambda request: urls.append(request.url))
    page = member.open("/api")
    page.get_by_label("비밀번호").fill(PASSWORD)
    member.press("토큰 받기")  # "Get a token"
    expect(page.locator("[data-outcome=granted]")).to_be_visible()
    page.reload()
    expect(page.locator("[data-outcome=granted]")).to_be_visible()

    created = execute(page, page.locator("#operations-Posts-articles_create"), "POST")
    assert created.status == 201
    assert created.request.all_headers()["prefer"] == "handling=strict"
    assert "cookie" not in created.request.all_headers()

    panel = page.locator(".new-post")
    panel.scroll_into_view_if_needed()
    expect(panel).to_contain_text(re.compile(r"article-topic-\d, 오프셋 \d+"))  # "offset"
    expect(panel.locator(".icon-circle-check", has_text="read-view")).to_be_visible()
    assert page.evaluate("document.documentElement.scrollWidth") <= 360
    expect(page.locator("html")).to_have_class("dark-mode")
    assert violations(page) == []

    deletion = page.locator("#operations-Posts-articles_destroy")
    deletion.locator(".opblock-summary-control").click()
    expect(deletion.get_by_placeholder("article_id")).to_have_value(created.json()["id"])
    assert execute(page, deletion, "DELETE").status == 204
    assert [url for url in urls if not url.startswith(board.urls["web"])] == []

    other_tab = page.context.new_page()
    other_tab.goto(f"{board.urls['web']}/settings")
    other_tab.locator("#account-menu form[data-drafts]").evaluate("logOut => logOut.requestSubmit()")
    expect(page.locator("[data-outcome=forgotten]")).to_be_visible()
    assert page.evaluate("sessionStorage.getItem('api-token')") is None
    expect(page.locator(".authorize.unlocked")).to_be_visible()


def open_operation(page: Page, tag: str, name: str) -> Locator:
    """Unfold an operation and its group, unless they are open."""
    heading = page.locator(f'h3[data-tag="{tag}"]')
    if heading.get_attribute("data-is-open") == "false":
        heading.get_by_role("button").click()
    operation = page.locator(f"#operations-{tag.replace(' ', '_')}-{name}")
    if "is-open" not in (operation.get_attribute("class") or ""):
        operation.locator(".opblock-summary-control").click()
    expect(operation.get_by_role("button", name="Execute")).to_be_visible()
    return operation


def get_token(member: Visitor, name: str) -> None:
    member.page.locator("#token-name").fill(name)
    member.page.get_by_label("비밀번호").fill(PASSWORD)
    member.press("토큰 받기")  # "Get a token"
    expect(member.page.locator("[data-outcome=granted]")).to_be_visible()


def create(page: Page, operation: Locator) -> Any:
    """Press Execute, and return the new thing once the page shows it."""
    response = execute(page, operation, "POST")
    assert response.status == 201, response.text()
    expect(operation.locator(".live-responses-table")).to_contain_text(response.json()["id"])
    return response.json()


def test_created_ids_are_filled_in_everywhere_except_where_the_learner_has_typed(visitor: Callable[..., Visitor]) -> None:
    other_name = visitor().join()
    member = visitor()
    name = member.join()
    page = member.open("/api")
    get_token(member, name)
    # These are open before the post exists, and so show the examples' ids.
    reading = open_operation(page, "Posts", "articles_retrieve").get_by_placeholder("article_id")
    typed_path = open_operation(page, "Posts", "articles_destroy").get_by_placeholder("article_id")
    typed_path.fill("77")
    listing = open_operation(page, "Comments", "comments_list")
    commenting = open_operation(page, "Comments", "comments_create")
    body = commenting.get_by_label("Request body")
    example_body = body.input_value()
    body.fill(example_body.replace("A comment from the API.", "My own words."))
    example_id = reading.input_value()

    posting = open_operation(page, "Posts", "articles_create")
    post_id = create(page, posting)["id"]
    expect(reading).to_have_value(post_id)
    comment = create(page, commenting)
    assert (comment["article_id"], comment["content"]) == (post_id, "My own words.")
    assert [item["id"] for item in execute(page, listing, "GET").json()["items"]] == [comment["id"]]
    expect(open_operation(page, "Comments", "comments_destroy").get_by_placeholder("comment_id")).to_have_value(comment["id"])
    expect(open_operation(page, "Comments", "comment_counts").get_by_placeholder("ids")).to_have_value(post_id)
    following = open_operation(page, "Notifications", "follows_articles_update")
    expect(following.get_by_placeholder("subject_id")).to_have_value(post_id)

    # A second post replaces the first, but no typed id. "Reset" gives the example with the new one.
    body.fill('{"article_id": "78", ')
    post_id = create(page, posting)["id"]
    expect(reading).to_have_value(post_id)
    expect(typed_path).to_have_value("77")
    expect(body).to_have_value('{"article_id": "78", ')
    commenting.get_by_role("button", name="Reset").click()
    expect(body).to_have_value(example_body.replace(example_id, post_id))
    commenting.locator(".opblock-summary-control").click()
    expect(body).to_be_hidden()
    assert create(page, open_operation(page, "Comments", "comments_create"))["article_id"] == post_id

    page.reload()
    assert create(page, open_operation(page, "Comments", "comments_create"))["article_id"] == post_id
    deletion = open_operation(page, "Posts", "articles_destroy").get_by_placeholder("article_id")
    expect(deletion).to_have_value(post_id)
    get_token(member, other_name)
    expect(deletion).to_have_value("")
    expect(body).not_to_have_value(re.compile(post_id))


@pytest.fixture(scope="module")
def document(board: EmbeddedBoard) -> Any:
    """The document once it is whole: on a busy machine, a service can be too late for one request."""
    found: Any = None

    def is_whole() -> bool:
        nonlocal found
        found = requests.get(f"{board.urls['web']}/api/openapi.json", timeout=ANSWER_TIMEOUT_SECONDS).json()
        if "x-missing-services" in found:
            return False
        parameters = found["paths"]["/v1/comments/{comment_id}"]["get"]["parameters"]
        return any("example" in parameter for parameter in parameters)

    wait_until(is_whole, "a document with every service and a comment's id")
    return found


def test_the_document_is_valid_and_grouped_by_task(document: Any) -> None:
    schemathesis.openapi.from_dict(document).validate()
    operations = [operation for item in document["paths"].values() for operation in item.values()]
    assert len({operation["operationId"] for operation in operations}) == len(operations)
    assert set(re.findall(r"#/components/schemas/(\w+)", str(document))) == document["components"]["schemas"].keys()
    assert [tag["name"] for tag in document["tags"][:2]] == ["Posts", "Comments"]
    assert "/v1/outbox" not in document["paths"]


def test_the_examples_work_as_they_stand(document: Any, board: EmbeddedBoard) -> None:
    """Send each request that has all the examples that it needs, except those that need staff or a password."""
    _, token = board.person(EXAMPLE_WRITER)
    headers = {"Authorization": f"Bearer {token}", "Prefer": "handling=strict"}
    left_out = set()
    for path, item in document["paths"].items():
        for method, operation in item.items():
            if operation["tags"] in (["Moderation"], ["Accounts"]):
                continue
            request = example_request(method, document["servers"][0]["url"] + path, operation)
            if request is not None:
                response = requests.request(**request, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS)
                assert response.ok, f"{request}: {response.text}"
                if operation["operationId"] == "comments_create":
                    # At some hours the example names the sample's longest thread, whose comments another test counts.
                    comment_url = f"{request['url']}/{response.json()['id']}"
                    requests.delete(comment_url, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS).raise_for_status()
            elif operation["tags"] in (["Posts"], ["Comments"], ["Lists and search"]):
                left_out.add(operation["operationId"])
    # These take the id of something that the caller has written.
    assert left_out == {"articles_partial_update", "articles_destroy", "comments_partial_update", "comments_destroy"}


def example_request(method: str, url: str, operation: Any) -> dict[str, Any] | None:
    """Return the request that Swagger UI makes of examples and defaults, or None if a required value has neither."""
    values: dict[str, dict[str, Any]] = {"path": {}, "query": {}, "header": {}}
    for parameter in operation.get("parameters", []):
        value = parameter.get("example", parameter["schema"].get("default"))
        if value is None and parameter.get("required"):
            return None
        values[parameter["in"]][parameter["name"]] = value
    body = None
    if "requestBody" in operation:
        body = operation["requestBody"]["content"].get("application/json", {}).get("example")
        if body is None:
            return None
    return {"method": method, "url": url.format(**values["path"]), "params": values["query"], "json": body}
