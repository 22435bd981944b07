"""Tests that BOARD_PUBLIC_URL is normalized to the form that browsers send as `Origin`, and that invalid values are explained."""

import pytest
from servicekit.config import public_url


@pytest.mark.parametrize(
    ("typed", "url", "host"),
    [
        ("https://board.example.org", "https://board.example.org", "board.example.org"),
        (" HTTPS://Board.Example.ORG/\r\n", "https://board.example.org", "board.example.org"),
        ("https://board.example.org.:443", "https://board.example.org", "board.example.org"),
        ("https://board.example.org:8443/", "https://board.example.org:8443", "board.example.org"),
        # A Korean domain name becomes Punycode.
        ("https://예시.한국", "https://xn--vv4b11d.xn--3e0b707e", "xn--vv4b11d.xn--3e0b707e"),
        ("https://XN--VV4B11D.xn--3e0b707e", "https://xn--vv4b11d.xn--3e0b707e", "xn--vv4b11d.xn--3e0b707e"),
        ("https://Straße.example", "https://xn--strae-oqa.example", "xn--strae-oqa.example"),
        ("http://192.168.0.5:80", "http://192.168.0.5", "192.168.0.5"),
        ("http://nas:443", "http://nas:443", "nas"),
        ("https://[FD00:0::5]:8443", "https://[fd00::5]:8443", "[fd00::5]"),
    ],
)
def test_url_is_normalized_to_an_origin(monkeypatch: pytest.MonkeyPatch, typed: str, url: str, host: str) -> None:
    monkeypatch.setenv(public_url.VARIABLE, typed)
    assert (public_url.read(), public_url.hosts(url)) == (url, [host])


@pytest.mark.parametrize(
    ("typed", "cause"),
    [
        *((text, "begin with https://") for text in ("board.example.org", "ftp://example.org", "https:/example.org", "true")),
        *((f"https://example.org{text}", "without a path") for text in ("/board", "/?a=1", "#top")),
        *((f"https://example.org:{text}", "from 1 to 65535") for text in ("0", "65536", "https")),
        *((f"https://{text}", "its host") for text in ("", "*.example.org", ".example.org", "a_b.org", "0.0.0.0", "1.2.3.400")),
        ("https://a.example,https://b.example", "one address"),
        ("https://me:secret@example.org", "a user or a password"),
    ],
)
def test_invalid_url_is_rejected_with_its_cause_and_an_example(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], typed: str, cause: str
) -> None:
    monkeypatch.setenv(public_url.VARIABLE, typed)
    with pytest.raises(SystemExit, match="2"):
        public_url.read()
    error_line = capsys.readouterr().err
    assert (
        error_line.startswith("BOARD_PUBLIC_URL=")
        and cause in error_line
        and public_url.EXAMPLE in error_line
        and "secret" not in error_line
    )
