"""`Visitor`, the page object of the browser tests: a Playwright profile with its own cookies, and the usual user actions.

Actions find elements by their visible labels, in Korean, the board's default language. Nothing here sleeps: Playwright waits
until an element appears.
"""

import os
import re
import secrets
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import Literal, Self

from playwright.sync_api import Browser, ConsoleMessage, Locator, Page, ViewportSize, expect, sync_playwright
from waiting import wait_until

# The headless shell is the same engine without the browser's own windows, and starts a page with far less work.
CHROMIUM_NAMES = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")

PASSWORD = "correct horse battery staple"
TIMEOUT_MS = 60_000
HEIGHT = 1080
DISABLED_FEATURES = (
    # Chromium loads pages of its own interface for every new window, which takes more CPU than most tests.
    *("InitialWebUI", "PreloadTopChromeWebUI", "SpareRendererForSitePerProcess", "WebUIReloadButton"),
    *("WebUIOmniboxAimPopup", "WebUIOmniboxFullPopup", "WebUIOmniboxPopup"),
    # It reads only the last such list, so this one has to name what Playwright turns off as well.
    *("AimEnabled", "AvoidCorsURLLoaderRestartOnRedirect", "AvoidUnnecessaryBeforeUnloadCheckSync"),
    *("DestroyProfileOnBrowserClose", "HttpsFirstBalancedModeAutoEnable", "HttpsUpgrades", "LensOverlay", "MediaRouter"),
    *("NetworkTimeServiceQuerying", "OptimizationHints", "PaintHolding", "PreconnectToSearch", "ThirdPartyStoragePartitioning"),
)
Theme = Literal["light", "dark"]


class BrowserMissing(Exception):
    """There is no Chromium."""


@contextmanager
def open_chromium() -> Iterator[Browser]:
    """Launch the Chromium that BOARD_BROWSER names, or the one on the PATH. Raises BrowserMissing if there is none."""
    path = os.environ.get("BOARD_BROWSER") or next(filter(None, map(shutil.which, CHROMIUM_NAMES)), None)
    if path is None:
        raise BrowserMissing("there is no Chromium; on Debian and Ubuntu: apt-get install chromium fonts-noto-cjk")
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        flags = ["--disable-gpu", f"--disable-features={','.join(DISABLED_FEATURES)}"]
        # Chromium's sandbox does not work as root, which is the user in containers and CI.
        browser = playwright.chromium.launch(executable_path=path, args=flags, chromium_sandbox=os.geteuid() != 0)
        yield browser
        browser.close()


class Visitor:
    """One browser profile. `script` enables JavaScript, and `any_certificate` accepts a test's self-signed certificate."""

    def __init__(
        self,
        chromium: Browser,
        url: str,
        *,
        script: bool = True,
        width: int = 1280,
        theme: Theme = "light",
        language: str = "ko",
        any_certificate: bool = False,
    ) -> None:
        self.name = ""
        self._context = chromium.new_context(
            base_url=url,
            java_script_enabled=script,
            viewport=ViewportSize(width=width, height=HEIGHT),
            color_scheme=theme,
            locale=language,
            reduced_motion="reduce",
            ignore_https_errors=any_certificate,
        )
        self._context.set_default_timeout(TIMEOUT_MS)
        self.page: Page = self._context.new_page()
        # What the page reported to the browser's console: blocked by the Content-Security-Policy, for instance.
        self.complaints: list[str] = []
        self.page.on("pageerror", lambda error: self.complaints.append(str(error)))
        self.page.on("console", self._said)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        self._context.close()
        assert kind is not None or not self.complaints, self.complaints

    def _said(self, line: ConsoleMessage) -> None:
        """Record console errors, except for the page's own status: tests open pages that answer 4xx on purpose."""
        if line.type == "error" and line.location["url"] != self.page.url:
            self.complaints.append(f"{line.text} ({line.location['url']})")

    def open(self, path: str) -> Page:
        self.page.goto(path)
        return self.page

    def press(self, name: str) -> None:
        """Click the button with this name in the main part of the page."""
        self.page.locator("main").get_by_role("button", name=name, exact=True).click()

    def choose(self, name: str, comment: str | None = None) -> None:
        """Click an entry in the menu of the open post, or of the comment with this text."""
        place = self.page.locator("article") if comment is None else self.comment_of(comment)
        place.get_by_role("button", name=re.compile("메뉴")).first.click()
        self.page.locator(".menu:popover-open").get_by_text(name, exact=True).click()

    def sign_up(self) -> str:
        """Create an account through the sign-up page, and return its name."""
        self.name = f"방문자{secrets.token_hex(4)}"
        self.open("/signup")
        self.page.get_by_label("닉네임").fill(self.name)
        self.page.get_by_label("비밀번호").fill(PASSWORD)
        self.press("가입")
        self.page.get_by_role("button", name="내 메뉴").wait_for()
        return self.name

    def join(self) -> str:
        """Like `sign_up`, but faster: posts the form without rendering a page."""
        self.name, request = f"방문자{secrets.token_hex(4)}", self._context.request
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', request.get("/signup").text())[0]
        form = {"csrfmiddlewaretoken": token, "name": self.name, "password": PASSWORD}
        response = request.post("/signup", form=form, max_redirects=0)
        assert response.status == 303, response.text()
        return self.name

    def log_in(self, name: str, password: str) -> None:
        self.name = name
        self.open("/login")
        self.page.get_by_label("닉네임").fill(name)
        self.page.get_by_label("비밀번호").fill(password)
        self.press("로그인")
        self.page.get_by_role("button", name="내 메뉴").wait_for()

    def is_also(self, other: "Visitor") -> None:
        """Log in as the same account as `other`, by copying its cookies."""
        self._context.add_cookies(other._context.cookies())

    def write(self, title: str, content: str = "본문입니다.", board: str = "free") -> str:
        """Write a post and return its path."""
        self.open(f"/b/{board}/new")
        return self.send_post(title, content)

    def send_post(self, title: str, content: str) -> str:
        """Fill in and send the open form for a new post; the post's path."""
        self.page.get_by_label("제목").fill(title)
        self.page.get_by_label("내용").fill(content)
        self.press("등록")
        self.page.get_by_role("heading", name=title, level=1).wait_for()
        return self.page.url.removeprefix(self.page.url.split("/a/")[0])

    def comment(self, path: str, text: str) -> None:
        """Write a comment."""
        self.open(path)
        self.page.get_by_label("댓글 쓰기").fill(text)
        self.press("등록")
        self.comment_of(text).wait_for()

    def paths(self) -> dict[str, str]:
        """Return the path of one page of each kind, by name."""
        discussed = self.page.locator(".posts li", has=self.page.locator(".n:not(.none)"))
        # When read-view answers late, the list comes from the article service and has no comment counts.
        wait_until(lambda: self.open("/b/free") and discussed.count(), "a post with comments; ./board seed writes some")
        post = discussed.first.locator("a[href^='/a/']").first.get_attribute("href")
        person = discussed.first.locator("a[href^='/u/']").first.get_attribute("href")
        return {
            "home": "/",
            "list": "/b/free",
            "post": post,
            "person": person,
            "comments": f"{person}/comments",
            "popular": "/popular",
            "search": "/search?q=컨슈머",
            "console": "/console",
            "lessons": "/learn",
            "lesson": "/learn/12",
            "sign-up": "/signup",
            "log-in": "/login",
        }

    @staticmethod
    def further_paths(paths: dict[str, str]) -> dict[str, str]:
        """Return the pages that only members see, given the result of `paths`."""
        return {
            "write": "/b/free/new",
            "settings": "/settings",
            "password": "/settings/password",
            "members": "/members",
            "profile": "/settings/profile",
            "saved": "/saved",
            "following": "/notifications/following",
            "blocks": "/settings/blocks",
            "notifications": "/notifications",
            "muted": "/notifications/muted",
            "mute": f"{paths['post']}/notifications",
            "report": paths["post"].replace("/a/", "/report/article/"),
            "post-for-members": paths["post"],
            "person-for-members": paths["person"],
            "modlog": "/modlog",
            "rules": "/rules",
            "forgot": "/forgot",
            "e-mail": "/settings/email",
            "export": "/settings/export",
            "leave": "/settings/delete",
        }

    @staticmethod
    def staff_paths(paths: dict[str, str]) -> dict[str, str]:
        return {
            "overview": "/mod/overview",
            "site-settings": "/mod/settings",
            "mail-server": "/mod/mail",
            "system": "/mod/system",
            "queue": "/mod",
            "closed-reports": "/mod/closed",
            "decide": paths["post"].replace("/a/", "/mod/article/"),
            "accounts": "/mod/u",
            "account": f"/mod{paths['person']}",
            "reset-link": paths["person"].replace("/u/", "/mod/reset/"),
            "delete-account": paths["person"].replace("/u/", "/mod/delete/"),
            "admission": "/mod/sign-up",
            "boards": "/mod/boards",
            "site": "/mod/site",
        }

    def comment_of(self, text: str) -> Locator:
        """The comment with this text, without its replies' texts."""
        return self.page.locator(".thread li", has=self.page.locator("> details > .prose", has_text=text))
