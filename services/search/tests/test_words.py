"""Which queries match which texts (Korean spacing, stems, numbers, symbols, Markdown), and what the excerpts highlight.

`marked` returns the highlighted parts of a title or an excerpt.

Korean attaches particles (에서, 을, 는, 이) to nouns, and people space compound words as they like. So a query matches inside a
longer word, and across a space only from the beginning of a word. "서울" is Seoul and "부산" Busan; "가" and "나" are filler.
"""

import random
import unicodedata
from unittest.mock import Mock

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from search import markdown, marking, queries, text
from search.marking import Marker
from searching import Index, marked

# Each row has a text, a query that finds it, and the highlighted parts.
FINDS = [
    ("어제 서울에서 만났다", "서울", ["서울"]),  # A noun before a particle.
    ("강원도산불조심", "산불", ["산불"]),  # Inside a compound without spaces.
    ("새 집을 구했다", "집", ["집"]),
    ("서울에서", unicodedata.normalize("NFD", "서울"), ["서울"]),
    (unicodedata.normalize("NFD", "부산에서"), "부산", ["부산"]),
    ("Kafka는 빠르다", "KAFKA", ["Kafka"]),
    ("Kafka는 빠르다", "ｋａｆｋａ는", ["Kafka는"]),
    ("Straße ＲＡＦＴ１ here", "raft1 strasse", ["Straße", "ＲＡＦＴ１"]),
    ("two offsets", "offset", ["offsets"]),
    ("one offset", "Offsets?", ["offset"]),
    ("3월에 2호선", "3월 2호선", ["3월", "2호선"]),
    ("C++을 배우다", "c++", ["C++"]),
    ("할인 50%!", "50%", ["50%"]),
    ("this OR that", "OR", ["OR"]),
    ("NEAR and NOT", "not AND near", ["NEAR", "and", "NOT"]),
    ("Hello, world", '"hello world"', ["Hello, world"]),
    ("산불 조심하세요", "\u201c산불 조심\u201d", ["산불 조심"]),
    ("world, hello", '"hello world', ["world", "hello"]),
    ("**서울**에서 *부산*까지", "서울에서 부산까지", ["서울에서", "부산까지"]),
    ("`acks`는 ~~느린~~데 `x**2**y` 2**10", "acks는 느린데 x 2**10", ["acks는", "느린데", "x", "2**10"]),
    ("감사합니다~~좋아요~~ 홍*동 김*수", "감사합니다~~좋아요 홍*동", ["감사합니다~~좋아요", "홍*동"]),
    ("![고양이 사진](/pictures/1-2x3.jpg)", "고양이", ["고양이"]),
    ("[문서](https://example.org/a_b)", "example.org", ["example.org"]),
    ("좋아요👍\ufe0f ㅋㅋㅠㅠ", "👍 ㅋㅋ", ["👍", "ㅋㅋ"]),
    ("서\u200b울", "서울", ["서\u200b울"]),
    ("東京都のｶﾞｲﾄﾞ", "京都 ガイド", ["京都", "ガｲド"]),
    ("<b>it's</b> a\\b", "it's a\\b", ["it's", "a\\b"]),
    ("가 " * 20_000 + "맨 끝에", '"맨 끝"', ["맨 끝"]),
    ("이번 정기 모임은", "정기모임", ["정기 모임"]),  # "Regular meeting", with and without its space.
    ("이번 정기모임은", "정기 모임", ["정기모임"]),
    ("이번 정기모임은", '"정기 모임"', ["정기모임"]),
    ("산책 모임과 책 모임", "책모임", ["책 모임"]),
    ("새 집을", "새집", ["새 집"]),
    ("생산 불가, 산불", "산불", ["산불"]),
    ("산책 뒤에 책을 책상에", "책이", ["책"]),  # "Book" with another particle, but not within "walk" or "desk".
    ("정기회의 자전거", "회의 자전거를", ["회의", "자전거"]),
    ("회비 30,000원입니다", "30000원", ["30,000원"]),
    ("회비 30000원입니다", "30,000원", ["30000원"]),
    ("we pay 30,000 a year", '"we pay 30,000 a year"', ["we pay 30,000 a year"]),
    ("101,102호", "102호", ["102호"]),
    ("010-1234-5678", "01012345678", ["010-1234-5678"]),
    ("01012345678", "010-1234-5678", ["01012345678"]),
    ("010-1234-5678", "1234-5678", ["1234-5678"]),
    ("010-1234-5678", "5678", ["5678"]),
    ("iPhone15 10km", "iphone km", ["iPhone", "km"]),
    ("iPhone 15", "iphone15", ["iPhone 15"]),
    ("café Lodz", "cafe Łódź", ["café", "Lodz"]),
    ("hikers hiking batteries", "hike battery", ["hiking", "batteries"]),
    ("try GPU menus, focused", "tries gpus menu focus", ["try", "GPU", "menus", "focused"]),
    ("[회의록.pdf](/files/1a2b.pdf)", "회의록", ["회의록"]),
    ("photon photography", "photo", ["photography"]),
]
# Each row has a text, and a query that must not find it.
MISSES = [
    ("이 사진", "이사"),  # "This photo" is not "moving house".
    ("사고 양이", "고양이"),
    ("산책을 책상에", "책이"),
    ("사 먹다", "사과"),
    ("3.5", "35"),
    ("12:30", "1230"),
    ("30000", "30"),
    ("1,500,000", "1500"),
    ("1,500,000", "500000"),
    ("iPhone15", "iphone1"),
    ("[회의록.pdf](/files/1a2b.pdf)", "files"),
    ("iOS", "io"),
    ("![사진](/pictures/1-2x3.jpg)", "사진"),  # The default description of a picture is not indexed.
    ("![Picture](/pictures/1-2x3.jpg)", "picture"),
    ("생산 불가", "산불"),  # The end of one word and the beginning of the next.
    ("생산~~불가", "산불"),
    ("가나 나다", "가나다"),
    ("서울에서", "서울 부산"),
    ("concatenate", "cat"),
    ("plain C", "C++"),
    ("50 people", "50%"),
    ("world hello", '"hello world"'),
    ("only this", "this OR that"),
    ("kafka", "kaf*"),
    ("anything", "*"),
    ("anything", '"'),
    ("anything", ""),
    ("![고양이](/pictures/1-2x3.jpg)", "pictures"),
    ("the filters are no words", ":1:5 :article"),  # The index's internal terms for filters.
    ("text", '"title text"'),
]


def test_matching_queries_find_the_text_and_highlight_the_right_words(index: Index) -> None:
    for content, query, marks in FINDS:
        article_id = index.write(content=content).article_id
        found = {hit["article_id"]: marked(hit["excerpt"]) for hit in index.ask(query)["items"]}
        assert found.get(article_id) == marks, (content[:40], query)


def test_near_misses_do_not_find_the_text(index: Index) -> None:
    for content, query in MISSES:
        assert index.write(content=content).article_id not in index.found(query), (content, query)


@pytest.mark.full
def test_the_terms_of_the_most_varied_text_fit_into_the_index(index: Index) -> None:
    content = "".join(map(chr, random.Random(1).choices(range(0x20000, 0x2A000), k=65_536)))
    assert sum(len(term.encode()) for term in set(text.terms(content))) < 1 << 20  # PostgreSQL's limit.
    assert [index.write(content=content).article_id] == index.found(content[-4:])


# Texts that only look like Markdown (paths, emoticons, dashes). An excerpt shows them unchanged.
AS_TYPED = [
    *(r"C:\Users\kim\_backup\*.txt", r"\\nas\#자료\[2026]", r"¯\_(ツ)_/¯ \(^o^)/", "*^^* 좋아요 *ㅅ* *_*", "(´∀`) 와 (´∀`)"),
    *(">>> 신청 <<<", "> _ <", "- 홍길동 -", "+ 추가", "- 3,000원", "[속보](종합)", "축하![속보](종합)", "`95년과 `96년"),
    *("안녕~~ 또 봐~~", "3~5 or 7~9", "~~~ 공지 ~~~", "a | b", "snake_case_name __init__ -_- ^_^", "2*3*4 <b> a == b"),
    *("https://instagram.com/_mina_/", "인스타 @_mina_ 로", "-_ㅠ 슬퍼 ㅠ_-", "Thanks!~~see you~~"),
    *("감사합니다^^~~다음에 또 봐요~~", "감사합니다 ~~^^ 또 봐요^^~~"),
]
# Real Markdown, and its excerpt.
FORMATTED = {
    r"\*별\* `a\*`": r"*별* a\*",
    "# 가\n> **나**\n- [다](a.kr) ![라](/pictures/1-2x3.jpg)": "가 “나” - 다 (a.kr) 라",
    "~~8호~~ 방 9\n10명": "8호 방 9 ¶ 10명",
    "| day | who |\n|---|:-:|\n| Mon | a\\|b |\n\nx | y": "day · who Mon · a|b x | y",
    "> # Rota\n> a | b\n> -|-\n> c | d": "“Rota a · b c · d”",
    "Plan\n====\n* __one__ _two_\n\n---\n**very *much* so** <https://a.kr>": "Plan - one two very much so https://a.kr",
    "```python\nx = ~~a~~ | b\n```\n```y```": "x = ~~a~~ | b y",
}


def test_excerpt_drops_markdown_syntax_but_keeps_literal_punctuation(index: Index) -> None:
    for content, shown in (dict(zip(AS_TYPED, AS_TYPED, strict=True)) | FORMATTED).items():
        article_id = index.write("제목", content).article_id
        hits = index.ask("제목", page_size=100)["items"]
        assert {hit["article_id"]: hit["excerpt"]["text"] for hit in hits}[article_id] == shown


@pytest.mark.parametrize(
    ("content", "struck"),
    [
        ("bye~~ ~~**3~5** Seoul~~ or `~~x~~` ~~Busan~~", ["3~5 Seoul", "Busan"]),
        (f"~~{'far ' * 100}Seoul{' off' * 100}~~", [f"{'far ' * 9}Seoul{' off' * 39}"]),
        (f"> ~~{'far ' * 100}off~~\n\nSeoul", [f"{'far ' * 45}…"]),
    ],
    ids=["whole", "cut at both ends", "in a shortened quotation"],
)
def test_an_excerpt_says_what_is_struck_through(index: Index, content: str, struck: list[str]) -> None:
    index.write("제목", content)
    excerpt = index.ask("Seoul")["items"][0]["excerpt"]
    assert [excerpt["text"][start:end] for start, end in excerpt["struck"]] == struck and marked(excerpt) == ["Seoul"]


def test_an_excerpt_has_the_reply_unless_only_its_quotation_matches(index: Index) -> None:
    """The text is a long quotation that contains "서울", and the reply "아니요" ("no"). Its title is "제목"."""
    index.write("제목", f"> {'가 ' * 200}서울 {'나 ' * 200}\n\n아니요")
    by_title, by_quotation = (index.ask(query)["items"][0]["excerpt"] for query in ("제목", "서울"))
    assert by_title["text"].endswith("가 …” 아니요") and marked(by_quotation) == ["서울"]
    assert by_quotation["text"].startswith("“…가") and by_quotation["text"].endswith("나 …”")


def test_words_may_be_in_the_title_or_in_the_text(index: Index) -> None:
    index.write("서울의 봄", "벚꽃이 피었다")
    (hit,) = index.ask("벚꽃 서울")["items"]
    assert (marked(hit["title"]), marked(hit["excerpt"])) == (["서울"], ["벚꽃"])


@pytest.mark.full
@settings(max_examples=40, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=30))
def test_any_text_is_a_query_and_finds_its_own_title(index: Index, typed: str) -> None:
    article_id = index.write(typed or "empty").article_id
    assert (article_id in index.found(typed, sort="newest")) == bool(queries.parse(typed))


@pytest.mark.parametrize(
    ("content", "begins", "ends"),
    [
        ("가 " * 300 + "서울 부산 " + "나 " * 300, "…가", "…"),
        ("서울 " + "가 " * 300 + "부산 서울", "…가", "서울"),
        ("서울 부산", "서울", "부산"),
    ],
)
def test_excerpt_shows_the_part_with_the_most_query_words(content: str, begins: str, ends: str) -> None:
    shown = Marker(queries.parse("서울 부산")).excerpt(markdown.to_plain_text(content))
    assert sorted(marked(shown._asdict())) == ["부산", "서울"]
    assert shown.text.startswith(begins) and shown.text.endswith(ends) and len(shown.text) <= 202


@pytest.mark.full
def test_choosing_an_excerpt_for_many_words_takes_bounded_work(monkeypatch: pytest.MonkeyPatch) -> None:
    words = " ".join(chr(0xAC00 + index) for index in range(100))
    near = Mock(wraps=marking._has_one_near)
    monkeypatch.setattr(marking, "_has_one_near", near)
    assert Marker(queries.parse(words)).excerpt(f"{words} " * 300).marks
    assert 0 < near.call_count <= 25_000


@pytest.mark.full
def test_a_long_query_is_marked_only_in_the_beginning_of_a_long_text() -> None:
    """The work is bounded, because each word of the query may be compared at each position."""
    content = "a " * 32_000 + "b"
    assert Marker(queries.parse('"a a b"')).excerpt(content).text.endswith("a a b")
    long = Marker(queries.parse(f'"{"a " * 98}b"'))
    assert long.excerpt(content[-4000:]).marks and not long.excerpt(content).marks
