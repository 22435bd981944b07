"""Tests the parser and writer of JAAS login configurations (Kafka's `sasl.jaas.config`), including common copy-paste variants."""

import pytest
from tinykraft_wire.client.jaas import JaasError, LoginModule, java_system_properties, parse_file, parse_module, render_module


@pytest.mark.parametrize(
    "text",
    [
        'a.Module required username="alice" password="s3cret";',
        "a.Module REQUIRED username='alice' password='s3cret' ;;",
        "a.Module required username=alice password = s3cret",
        'a.Module required \\\r\n\tusername="alice" \\ \n password="s3cret";\n',
        'a.Module required // who\n username="alice" /* and\n how; */ password="s3cret";',
        "a.Module\u00a0required username=\u201calice\u201d password=\u2018s3cret\u2019;",  # A no-break space and curly quotes.
        '\'a.Module required username="alice" password="s3cret";\'',
        '"a.Module required username=\\"alice\\" password=\\"s3cret\\";"',
        'a.Module required username="alice"password="s\\063cret";',  # An octal escape for "3".
    ],
)
def test_variants_of_quoting_spacing_and_comments_parse_to_the_same_entry(text: str) -> None:
    assert parse_module(text) == LoginModule("a.Module", {"username": "alice", "password": "s3cret"})


@pytest.mark.parametrize("password", ['a"b', "a\\b", "it's; // not /* a comment", "${x}", "비밀 번호", "a\nb", '=\\"', " "])
def test_any_password_is_written_and_read_back(password: str) -> None:
    options = {"user_a@b.c": password, "user_1": "x"}
    assert parse_module(render_module("a.Module", options)).options == options


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "column 1, expected the class"),
        ('a.Module password="s3cret";', "column 10, expected the word required"),
        ('a.Module required password="s3cret;', "column 28 is not closed"),
        ("a.Module required password=my s3cret;", "expected ="),
        ('a.Module required username="a";\n password="s3cret";', "line 2, column 2, expected the end"),
        ("a.Module required /* s3cret", "is not closed"),
    ],
)
def test_syntax_error_names_the_position_without_quoting_the_password(text: str, words: str) -> None:
    with pytest.raises(JaasError, match=words) as raised:
        parse_module(text)
    assert "s3cret" not in str(raised.value)


def test_file_is_parsed_into_sections_with_placeholders_expanded() -> None:
    text = 'internal.KafkaServer {\n a.A required user_x="${pw}";\n b.B optional\n};\nClient{};\nKafkaClient { c.C required; }'
    assert parse_file(text, {"pw": "s3cret"}) == {
        "internal.KafkaServer": [LoginModule("a.A", {"user_x": "s3cret"}), LoginModule("b.B", {})],
        "Client": [],
        "KafkaClient": [LoginModule("c.C", {})],
    }
    assert "s3cret" not in repr(parse_file(text, {"pw": "s3cret"}))
    with pytest.raises(JaasError, match="placeholder"):
        parse_file(text, {})
    with pytest.raises(JaasError, match="expected the class"):
        parse_file("KafkaServer { a.A required;", {})


def test_system_properties_are_extracted_from_jvm_options() -> None:
    options = '-Xmx1g -Da=/x-Dy.conf "-Db=/b" -Dc="/with blank"\n-Dd==/only'
    assert java_system_properties(options) == {"a": "/x-Dy.conf", "b": "/b", "c": "/with blank", "d": "/only"}
