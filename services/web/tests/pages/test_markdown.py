"""People's text: what Korean needs of Markdown, and what must never come out of it."""

import re
import time

import pytest
from board_web.pages.forms import CONTENT_MAX
from board_web.pages.markdown import render


@pytest.mark.parametrize(
    ("text", "html"),
    [
        ("**굵게(bold)**은", "<strong>굵게(bold)</strong>은"),
        ("**ISR(동기화된 복제본)**에서", "<strong>ISR(동기화된 복제본)</strong>에서"),
        ('이것은 **"인용"**이라고', "<strong>&quot;인용&quot;</strong>이라고"),
        ("이것은**(중요)** 합니다", "이것은<strong>(중요)</strong> 합니다"),
        ("*기울임(italic)*은", "<em>기울임(italic)</em>은"),
        ("가 * 나 * 다", "가 * 나 * 다"),
        ("2*3*4", "2<em>3</em>4"),
        ("**가** **나**는", "<strong>가</strong> <strong>나</strong>는"),
        ("snake_case_name은", "snake_case_name은"),
        ("첫 줄\n둘째 줄", "첫 줄<br>\n둘째 줄"),
        ("settings.py를 보세요", "settings.py를 보세요"),
        ("~~취소~~", "<s>취소</s>"),
    ],
)
def test_inline(text: str, html: str) -> None:
    assert html.replace("&quot;", '"') in render(text).replace("&quot;", '"')


def test_links() -> None:
    link = '<a href="https://example.com/a" rel="nofollow noopener ugc">'
    assert link in render("https://example.com/a") and link in render("[글](https://example.com/a)")


def test_images_are_links_and_badges_have_one() -> None:
    assert re.findall(
        r'<a href="(.*?)"[^>]*>(.*?)</a>', render("![그림](https://a.kr/1) [![build](https://a.kr/2)](https://b.kr)")
    ) == [
        ("https://a.kr/1", "그림"),
        ("https://b.kr", "build"),
    ]


def test_headings_begin_below_those_of_the_page_and_leave_none_out() -> None:
    html = render("# 가\n### 나\n###### 다\n# 라", top_heading=3)
    assert re.findall(r"<(h\d)>", html) == ["h3", "h4", "h5", "h3"]


ATTACKS = [
    "<script>alert(1)</script>",
    "<img src=x onerror=alert(1)>",
    "<svg/onload=alert(1)>",
    "<iframe src=//evil.example></iframe>",
    "<style>*{display:none}</style>",
    "<a href='javascript:alert(1)'>x</a>",
    "[x](javascript:alert(1))",
    "[x](JaVaScRiPt:alert(1))",
    "[x](java&#115;cript:alert(1))",
    "[x](data:text/html;base64,PHNjcmlwdD4=)",
    "[x](vbscript:x)",
    "![x](javascript:alert(1))",
    "![x](https://evil.example/pixel.gif)",
    "<javascript:alert(1)>",
    '[x](https://example.com "onmouseover=alert(1)\\" onmouseover=\\"alert(1)")',
    "[x]: javascript:alert(1)\n\n[x]",
    '```"><script>alert(1)</script>\nx\n```',
    "`<script>`",
    "<!-- --><script>alert(1)</script>",
    "<math><mtext></form><form><mglyph><style></math><img src onerror=alert(1)>",
    "| <script> |\n|---|\n| <img src=x onerror=alert(1)> |",
    "&lt;script&gt;alert(1)&lt;/script&gt;",
]
ALLOWED = re.compile(
    r'<(/?(p|strong|em|s|code|blockquote|ul|ol|li|h[2-6]|table|thead|tbody|tr|th|td|a)|br|hr|/?pre|pre tabindex="0"'
    r'|a href="(https?://|mailto:)[^"<>]*"( title="[^"<>]*")? rel="nofollow noopener ugc"|a rel="nofollow noopener ugc")>'
)


@pytest.mark.parametrize("text", ATTACKS)
def test_attacks_are_text(text: str) -> None:
    """Whatever is left of the markup is on the list above."""
    assert "<" not in ALLOWED.sub("", render(text)).replace("&lt;", "")


@pytest.mark.parametrize("part", ["http://(", "$://", "![", "[", "*a", "<", "`", "> ", "- ", "|a", "https://a.kr ", "a@b.kr "])
@pytest.mark.full
def test_no_text_takes_long(part: str) -> None:
    """Of the CPU, which all readers share: some rules look at the rest of the text for each of its parts.

    Four times the text may take eight times as long, however busy the machine is; with the square it would be sixteen times.
    """

    def seconds(length: int) -> float:
        before = time.thread_time()
        render((part * length)[:length])
        return time.thread_time() - before

    assert seconds(CONTENT_MAX) < 8 * max(seconds(CONTENT_MAX // 4), 0.1)


def test_deep_nesting_ends() -> None:
    assert len(render("> " * 2000 + "x")) < 100_000
    assert "[" in render("[" * 5000)
