"""Tests of the Markdown renderer for users' texts: Korean emphasis, links, excerpts, plain text, and protection against XSS.

`render` returns HTML, `excerpt` one line for lists, and `as_text` plain text. The renderer departs from CommonMark in two ways.
Korean attaches particles (은, 에서, 을, 로) directly to a word, so emphasis and URLs must end before them. And many writers do
not know Markdown, so what only looks like it stays as typed. 가, 나, 다 and 라 are filler, like a, b, c and d.
"""

import re
import unicodedata
from html import unescape

import pytest
from board_rules import excerpts
from board_web.shared.markup.markdown import as_text, excerpt, render
from django.utils import translation


@pytest.mark.parametrize(
    ("text", "html"),
    [
        ("**굵게(bold)**은", "<strong>굵게(bold)</strong>은"),
        ("**ISR(동기화된 복제본)**에서", "<strong>ISR(동기화된 복제본)</strong>에서"),
        ('이것은 **"인용"**이라고', "<strong>&quot;인용&quot;</strong>이라고"),
        ("이것은**(중요)** 합니다", "이것은<strong>(중요)</strong> 합니다"),
        ("*기울임(italic)*은", "<em>기울임(italic)</em>은"),
        ("가 * 나 * 다", "가 * 나 * 다"),
        ("**가** **나**는", "<strong>가</strong> <strong>나</strong>는"),
        ("snake_case_name은", "snake_case_name은"),
        ("첫 줄\n둘째 줄", "첫 줄<br>\n둘째 줄"),
        ("settings.py를 보세요", "settings.py를 보세요"),
        ("~~취소~~", "<s>취소</s>"),
    ],
)
def test_inline_markup_is_rendered(text: str, html: str) -> None:
    assert html.replace("&quot;", '"') in render(text).replace("&quot;", '"')


def test_bare_urls_and_markdown_links_get_nofollow() -> None:
    link = '<a href="https://example.com/a" rel="nofollow noopener ugc">'
    assert link in render("https://example.com/a") and link in render("[글](https://example.com/a)")


def test_external_image_becomes_a_link_and_a_linked_image_keeps_its_target() -> None:
    assert re.findall(
        r'<a href="(.*?)"[^>]*>(.*?)</a>', render("![그림](https://a.kr/1) [![build](https://a.kr/2)](https://b.kr)")
    ) == [
        ("https://a.kr/1", "그림"),
        ("https://b.kr", "build"),
    ]


def test_headings_start_at_the_given_level_and_skip_no_level() -> None:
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
# The only tags that may appear. The first line matches plain formatting tags. The second matches links to http, https or mailto
# addresses, with an optional title, and links without an address.
ALLOWED = re.compile(
    r'<(/?(p|strong|em|s|code|blockquote|ul|ol|li|h[2-6]|table|thead|tbody|tr|th|td|a)|br|hr|/?pre|(pre|table) tabindex="0"'
    r'|a href="(https?://|mailto:)[^"<>]*"( title="[^"<>]*")? rel="nofollow noopener ugc"|a rel="nofollow noopener ugc")>'
)


@pytest.mark.parametrize("text", ATTACKS)
def test_html_and_script_injection_is_escaped(text: str) -> None:
    """After the allowed tags are removed, no tag may be left."""
    assert "<" not in ALLOWED.sub("", render(text)).replace("&lt;", "")


# Texts that only look like Markdown. The `*(...)` groups merely arrange them by topic.
AS_TYPED = [
    # Korean dates, which look like items of a numbered list.
    *(
        "2026. 12. 25. 모임",
        "26. 12. 25.(금)",
        "12. 25. 모임",
        "1. 1. 신정",
        "12. 25 모임",
        "2026. 12월",
        "2026.12.25.",
        "3. 1절",
    ),
    # Other numbers, lone marks, hashtags and decorated lines.
    *(
        "2026. 송년회",
        "02) 123-4567",
        "007. 영화",
        "1.",
        "100.",
        "-",
        "+",
        "*",
        "#",
        ">",
        "#태그 #둘",
        "-5도",
        "- 홍길동 -",
        "* 공지 *",
    ),
    # Emoticons, arrows and prompts that begin like a list or a quotation.
    *(
        "+ 추가합니다",
        "-_- 그래도 ^_^",
        ">_< 아쉽다",
        ">.< 앗",
        ">< 앗",
        ">ㅁ<",
        "> _ <",
        ">o< 와",
        ">= 3",
        ">> 바로가기",
        ">>> 1 + 1",
    ),
    # Emoticons that look like emphasis.
    *(
        "^^; ㅠ_ㅠ *^^* >.< -_-;; ~_~",
        "*^^* 좋아요 *^^*",
        "*_* 와 *_*",
        "*ㅅ*",
        "m(_ _)m",
        "._. 음 ._.",
        "(*^_^*)",
        "@_@ +_+ o_O",
    ),
    # Emoticons with backticks or backslashes, and tildes for ranges or for a friendly tone.
    *("(´∀`) 와 (´∀`)", r"¯\_(ツ)_/¯", r"\(^o^)/", r"\^o^/", "3~5시, 10~20명", "안녕~~ 반가워~~", "안녕~~반가워~~", "~~^^~~"),
    # Decorative tildes, arithmetic and file patterns.
    *(
        "~~~ 안녕 ~~~",
        "~~~~~~~~\n끝",
        "~~~\n끝",
        "2*3*4",
        "가로*세로*높이",
        "(a+b)*(c+d)*e",
        "2**3**4",
        "x**2 + y**2",
        "*.txt, *.py",
    ),
    # Names and numbers that are masked with stars, and other stars and underscores.
    *(
        "홍*동, 김*수",
        "김**님과 이**님",
        "김**과 박**는",
        "_(:3 」∠)_ _(._.)_ (*≧▽≦*)",
        r"내 문서\_백업\*.txt",
        "010-****-1234, 010-****-5678",
        "ab**@x, cd**@y",
        "f(*args, **kwargs)",
        "**/*.py 와 **/*.js",
    ),
    # Identifiers, and stars that mark form fields.
    *("snake_case_name", "__init__.py와 __main__", "_private", "__consumer_offsets와 __cluster_metadata", "*필수\n*선택"),
    # Backslashes in Windows paths, as the sign of the Korean won, and in regular expressions.
    *(
        r"C:\Users\kim\_backup\*.txt",
        r"\\server\share\_a\#1",
        r"C:\Program Files\_x\[1]",
        "D:\\\n끝",
        r"..\_a",
        r"\1,000",
        r"\d+\.\d+",
    ),
    # Angle brackets, HTML entities, and lines that look like the underline of a heading.
    *(
        "<제목>",
        "<b>굵게</b>",
        "<Re:제목>",
        "<std::vector>",
        "&amp; &lt; &copy; &#65; R&D",
        "감사합니다\n===",
        "가\n-",
        "가\n나\n=====",
    ),
    # Square brackets that are no links, and a bar that is no table.
    *(
        "[공지]: 내일",
        "[공지]: 내일 (휴무)",
        "[속보](종합)",
        "[공지] 제목",
        "a[i](x)",
        "handlers[0]()",
        "[문서](README.md)",
        "a | b",
    ),
    # Dotted names that are no URLs, unusual spaces, and an unclosed code fence.
    *("settings.py와 java.io, ASP.NET", "java.net.URL", "git@github.com:a/b", "가\u00a0나\u3000다", "```안녕"),
    # Emoji sequences, decomposed Hangul, and a link with a forbidden scheme.
    *("👨‍👩‍👧‍👦 👍🏽 🇰🇷 *️⃣ 1️⃣ *️⃣", unicodedata.normalize("NFD", "한글"), "[x](javascript:alert(1))"),
    # Backticks in place of apostrophes.
    *("I`m ok, it`s fine", "we`re in, DON`T go", "`95년과 `96년", "`26. 12. 25.~`27. 1. 3.", "`98학번\n`02학번"),
    # More such backticks, a file name, emoticons and decorated lines.
    *("영화 `기생충'과 `괴물'을", "`96년 I`m", "_최종_.hwp", "- . - 졸려", "- _ - 그래", "> 공지 <", "# 맛집 # 서울"),
    # Sums of money, whose operators look like bullets.
    *("+ 10,000원\n- 3,000원", "수입 50,000\n- 20,000\n- 5,000\n= 25,000", "5,000원\n* 3명\n= 15,000원"),
]


@pytest.mark.parametrize("text", AS_TYPED)
def test_what_is_not_meant_as_markdown_is_shown_as_typed(text: str) -> None:
    assert unescape(render(text).replace("<br>", "")) == f"<p>{text}</p>\n"
    assert excerpt(text).replace(excerpts.LINE_BREAK, " ") == " ".join(text.split())


def test_an_excerpt_has_the_numbers_of_lists_as_typed() -> None:
    assert excerpt("1. 가\n\n2) 나\n3) 다\n7) 라") == "1. 가 2) 나 3) 다 7) 라"


def compact(text: str) -> str:
    """Render the text without newlines and without the attributes `rel` and `tabindex`."""
    return re.sub(r'\n| rel="[^"]*"| tabindex="0"', "", render(text))


@pytest.mark.parametrize(
    ("text", "html"),
    [
        # Indented prose is a paragraph, and only indented code is a code block. Unusual white space is normalized.
        ("\t첫 문단입니다.\r\n\r\n\tSecond one", "<p>첫 문단입니다.</p><p>Second one</p>"),
        ("    Kafka(카프카)는 좋다\n\n    It is good.", "<p>Kafka(카프카)는 좋다</p><p>It is good.</p>"),
        ("\u3000들여 쓴 글\n\n\u00a0\u00a0\u00a0\u00a0둘", "<p>들여 쓴 글</p><p>둘</p>"),
        ("\ufeff# 가\v나\u2028다", "<h2>가</h2><p>나<br>다</p>"),
        ('    print("안녕")', '<pre><code>print("안녕")</code></pre>'),
        ("\tx = a[0]", "<pre><code>x = a[0]</code></pre>"),
        # Marks that are meant as Markdown: emphasis, code fences, quotations, escapes and underlined headings.
        ("__bold__ __굵게__ x.__a__ __about__.py", "<p><strong>bold</strong> <strong>굵게</strong> x.__a__ __about__.py</p>"),
        ("```python\n>_< __a__ \\\\\n```", "<pre><code>&gt;_&lt; __a__ \\\\</code></pre>"),
        ("```첫 줄\n둘\n```", "<pre><code>첫 줄둘</code></pre>"),
        ("```Dockerfile\na\n```", "<pre><code>a</code></pre>"),
        ("꼭**필독**하세요", "<p>꼭<strong>필독</strong>하세요</p>"),
        (">2026년 계획", "<blockquote><p>2026년 계획</p></blockquote>"),
        ("~~~\na\n~~~", "<pre><code>a</code></pre>"),
        ("`C:\\a\\` `__a__`", "<p><code>C:\\a\\</code> <code>__a__</code></p>"),
        (r"\*별\* a\_b \# 1\.", "<p>*별* a_b # 1.</p>"),
        (
            "_가_ __나__ ***다*** **`a`**",
            "<p><em>가</em> <strong>나</strong> <em><strong>다</strong></em> <strong><code>a</code></strong></p>",
        ),
        ("**--all** 이것은**중요**합니다", "<p><strong>--all</strong> 이것은<strong>중요</strong>합니다</p>"),
        ("제목\n====\n오늘 모임\n---", "<h2>제목</h2><p>오늘 모임</p><hr>"),
        # Code spans beside backticks that stand for apostrophes.
        ("`list`s `26` `10개`와 `'a'`", "<p><code>list</code>s <code>26</code> <code>10개</code>와 <code>'a'</code></p>"),
        ("I`m `a`, `95년 `b` `f'(x)`", "<p>I`m <code>a</code>, `95년 <code>b</code> <code>f'(x)</code></p>"),
        ("``a`s`` `- `는", "<p><code>a`s</code> <code>- </code>는</p>"),
        ("* 2024년\n  - 1월\n  - 2월", "<ul><li>2024년<ul><li>1월</li><li>2월</li></ul></li></ul>"),
        ("\\`95년", "<p>`95년</p>"),
        ("`foo('a',\n'b')` 와 `x`", "<p><code>foo('a', 'b')</code> 와 <code>x</code></p>"),
        ("`64KB`x2 와 `b`", "<p><code>64KB</code>x2 와 <code>b</code></p>"),
        # Headings that contain #.
        ("# 셸의 주석 # 기호", "<h2>셸의 주석 # 기호</h2>"),
        ("# C# 과 F# 비교 #\n- 5명\n- 3명", "<h2>C# 과 F# 비교</h2><ul><li>5명</li><li>3명</li></ul>"),
        # Lists keep the numbers that were typed.
        ("1. 가\n1) 나", '<ol><li>가</li></ol><ol class="parenthesis"><li>나</li></ol>'),
        ("1. 가\n1. 나", "<ol><li>가</li><li>나</li></ol>"),
        ("1. 5명\n2. 10명\n7. 끝", '<ol><li>5명</li><li>10명</li><li value="7">끝</li></ol>'),
        ("1. 가\n\n2026. 12. 25.", "<ol><li>가</li></ol><p>2026. 12. 25.</p>"),
        ("- 2026. 12. 25.\n  + 가", "<ul><li>2026. 12. 25.<ul><li>가</li></ul></li></ul>"),
        ("+ 가\n+ 나", "<ul><li>가</li><li>나</li></ul>"),
        # An emoticon ends a quotation, and a row with too many cells ends a table.
        ("> 가\n>\n>> 나\n>_< 답", "<blockquote><p>가</p><blockquote><p>나</p></blockquote></blockquote><p>&gt;_&lt; 답</p>"),
        (
            "a|b\n-|-\n1|2\n3|4|5",
            "<table><thead><tr><th>a</th><th>b</th></tr></thead><tbody><tr><td>1</td><td>2</td></tr></tbody></table><p>3|4|5</p>",
        ),
        # Links. A link definition that nothing refers to stays visible.
        ("[글][1]\n\n[1]: https://a.kr", '<p><a href="https://a.kr">글</a></p>'),
        ("[출처]: https://a.kr", '<p>[출처]: <a href="https://a.kr">https://a.kr</a></p>'),
        ("[지도](example.com/map) [글](/a/1)", '<p><a href="https://example.com/map">지도</a> <a href="/a/1">글</a></p>'),
        ("[](https://a.kr) 와![글](a.kr)", '<p><a href="https://a.kr">https://a.kr</a> 와!<a href="https://a.kr">글</a></p>'),
        (
            "<https://a.kr> **www.a.kr**",
            '<p><a href="https://a.kr">https://a.kr</a> <strong><a href="https://www.a.kr">www.a.kr</a></strong></p>',
        ),
        ("kim_a@a.co.kr로", '<p><a href="mailto:kim_a@a.co.kr">kim_a@a.co.kr</a>로</p>'),
        # Right-to-left text gets its direction, and the override character U+202E is removed.
        ("- مرحبا\n\n가\u202e나", '<ul dir="rtl"><li dir="rtl">مرحبا</li></ul><p dir="ltr">가나</p>'),
    ],
)
def test_block_markup_and_deliberate_marks_are_rendered(text: str, html: str) -> None:
    assert compact(text) == html


@pytest.mark.parametrize(
    "braced_text",
    [
        # Korean words that follow a URL are not part of it.
        *(
            "{https://example.com/docs}에서",
            "{https://example.com}을",
            "{forms.gle/a1B}로",
            "{band.us/n/a1}에",
            "{zoom.us/j/123456}에서",
            "{https://example.com/}에서",
            "{https://a.kr/docs}참고하세요",
        ),
        # Korean words that belong to the path or the query are part of it.
        *(
            "{https://a.kr/wiki/카프카}",
            "{https://a.kr/wiki/고양이}",
            "{https://a.kr/wiki/카프카}에서",
            "{https://a.kr/wiki/C언어}",
        ),
        *(
            "{https://a.kr/wiki/제2차_세계_대전}",
            "{https://a.kr/kafka를-배우자}",
            "{https://a.kr/?q=kafka설치}",
            "{https://a.kr/?id=7}로",
        ),
        # Parentheses and quotation marks.
        *(
            "({https://a.kr/x})에서",
            "{https://a.kr/wiki/A_(b)}를",
            "{https://a.kr/x}(공식 문서)",
            "{https://a.kr/x}(공식)",
            "“{https://a.kr/x}”",
        ),
        # Punctuation and emoticons.
        *(
            "{https://a.kr/x}.",
            "{https://a.kr/x}.그리고",
            "{https://a.kr/x}~~",
            "{https://a.kr/x}^^",
            "{https://a.kr/x}ㅋㅋ",
            "{https://a.kr/x}。",
        ),
        # URLs without a space around them.
        *(
            "주소는{https://a.kr/x}😀",
            "{https://a.kr/x},{https://b.kr}",
            "{https://a.kr/x}와{https://b.kr}",
            "{http://localhost:8000/a}에",
        ),
        # Markdown characters, Korean host names and capitals within a URL.
        *("{https://a.kr/__init__/_a_?b=1&copy=2#c}", "{https://한글.kr}", "{http://도메인.한국}에", "{HTTPS://A.KR/%EA%B0%80}"),
        *("{https://ko.wikipedia.org/wiki/3·1_운동}", "{https://a.kr/?f=a|b&x=1}", "{https://a.kr/abc/1234}참고하세요"),
        # URLs without a scheme.
        *("{www.example.com}", "{www.example.com}에서", "{naver.com}에서", "{example.co.kr/map}.", "{youtu.be/a-b_c}"),
    ],
)
def test_bare_url_ends_before_trailing_punctuation_and_particles(braced_text: str) -> None:
    """Braces mark the part that must become a link. They are removed before rendering."""
    html = compact(re.sub("[{}]", "", braced_text))
    # Turn each link back into braces, which must give the original text.
    assert unescape(re.sub(r'(?i)<a href="https?://[^"]+">(.*?)</a>', r"{\1}", html)) == f"<p>{braced_text}</p>"


def test_a_second_list_begins_at_one_again() -> None:
    # An item has a `value` only where the numbering jumps.
    assert re.findall(r'<li(?: value="(\d+)")?>', render("1. 가\n2. 나\n\n1. 다\n2. 라")) == ["", "", "1", ""]


@pytest.mark.parametrize("depth", [10, 40])
def test_deeply_nested_content_and_the_text_after_it_are_shown(depth: int) -> None:
    items = "".join(f"{'  ' * level}- 항목{level}\n" for level in range(depth))
    html = render(f"{items}\n{'> ' * depth}인용\n\n**끝**")
    assert re.findall(r"항목(\d+)", html) == [str(level) for level in range(depth)]
    assert "인용" in html and html.endswith("<p><strong>끝</strong></p>\n")
    assert min(html.count("<ul>"), html.count("<blockquote>")) >= 10


def test_excerpt_drops_formatting_marks() -> None:
    assert excerpt("# **가**\n\n3. [나](https://a.kr 'a>b')\n7. 다\n\n- 라\u202e") == "가 3. 나 (https://a.kr) 7. 다 - 라"


@pytest.mark.parametrize(
    ("text", "mentions"),
    [
        ("@mina, **@민지님** 안녕 @hana_k.", ["@mina", "@민지님", "@hana_k."]),
        ("`@mina` [@mina](https://a.kr) https://a.kr/@mina\n\n```\n@mina\n```", []),
        ("\\@mina a@b.kr 민지@example.com @_@ @12", []),
    ],
)
def test_mentions_are_marked(text: str, mentions: list[str]) -> None:
    assert re.findall('<span class="mention">(.*?)</span>', render(text)) == mentions


@pytest.mark.parametrize("alt", ["사진", "Picture"])
@pytest.mark.parametrize("file_name", [f"{'a' * 24}-10x10.jpg)", "aa"], ids=["whole", "cut"])
def test_excerpt_shows_a_picture_as_its_description_in_brackets(alt: str, file_name: str) -> None:
    """This also holds if the text was cut off within the picture's address. 사진 means "picture"."""
    assert excerpt(f"@mina 봐요\n\n![{alt}](/pictures/{file_name}") == f"@mina 봐요 [{alt}]"


@pytest.mark.parametrize(
    "text",
    [
        "> I can drive\n>\n> > Who can?\n\nI cannot.",
        "We meet at ~~8~~ 9.\nBring `**kwargs` & <b>.",
        "3. tent\n   - [x] poles\n   - [ ] pegs\n7. rope\n   > not mine",
        "```\nif a:\n    > b\n```\n\n---\n\nwww.example.org/가 and mina@example.org",
    ],
)
def test_plain_text_keeps_the_marks_that_mean_something(text: str) -> None:
    # 1000 is a limit on the length, which these texts do not reach.
    assert as_text(text, 1000) == text


def test_plain_text_has_tables_link_targets_and_pictures(settings) -> None:
    settings.PUBLIC_URL, picture = "https://a.kr", f"/pictures/{'a' * 24}-2x3.jpg"
    text = f"| a | b |\n|---|---|\n| | 2 |\n\n[bank.kr](https://b.kr) ![not paid]({picture})"
    with translation.override("en"):
        assert as_text(text, 1000) == f"| a | b |\n|  | 2 |\n\nbank.kr (https://b.kr) [Picture: not paid] (https://a.kr{picture})"
        assert excerpt(text) == "| a | b | | | 2 | bank.kr (https://b.kr) [Picture: not paid]"


@pytest.mark.parametrize(
    ("text", "end"),
    [
        ("> I can drive\n\nI **cannot**.", "“I can drive” I cannot."),
        ("> " + "word " * 300 + "\n\nI cannot.", "word …” I cannot."),
        ("~~" + "word " * 300 + "end~~ no", "word …~~"),
        ("```\n> a\n**b**\n```", "`> a` `**b**`"),
    ],
)
def test_excerpt_ends_the_same_whether_or_not_a_service_shortened_the_text(text: str, end: str) -> None:
    """Services send lists with texts that `excerpts.excerpt` has already shortened."""
    assert excerpt(text).endswith(end) and excerpt(excerpts.excerpt(text)).endswith(end)
