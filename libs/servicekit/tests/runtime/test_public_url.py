"""The board's address is taken as people type it, and compared as browsers send it."""

import pytest
from servicekit.runtime import public_url


@pytest.mark.parametrize(
    ("typed", "url", "host"),
    [
        ("https://board.example.org", "https://board.example.org", "board.example.org"),
        (" HTTPS://Board.Example.ORG/\r\n", "https://board.example.org", "board.example.org"),
        ("https://board.example.org.:443", "https://board.example.org", "board.example.org"),
        ("https://board.example.org:8443/", "https://board.example.org:8443", "board.example.org"),
        ("https://예시.한국", "https://xn--vv4b11d.xn--3e0b707e", "xn--vv4b11d.xn--3e0b707e"),
        ("https://XN--VV4B11D.xn--3e0b707e", "https://xn--vv4b11d.xn--3e0b707e", "xn--vv4b11d.xn--3e0b707e"),
        ("https://Straße.example", "https://xn--strae-oqa.example", "xn--strae-oqa.example"),
        ("http://192.168.0.5:80", "http://192.168.0.5", "192.168.0.5"),
        ("http://nas:443", "http://nas:443", "nas"),
        ("https://[FD00:0::5]:8443", "https://[fd00::5]:8443", "[fd00::5]"),
    ],
)
def test_what_is_typed_becomes_an_origin(monkeypatch: pytest.MonkeyPatch, typed: str, url: str, host: str) -> None:
    monkeypatch.setenv(public_url.VARIABLE, typed)
    assert (public_url.read(), public_url.hosts(url)) == (url, [host])


@pytest.mark.parametrize(
    ("typed", "cause"),
    [
        *((one, "begin with https://") for one in ("board.example.org", "ftp://example.org", "https:/example.org", "true")),
        *((f"https://example.org{one}", "without a path") for one in ("/board", "/?a=1", "#top")),
        *((f"https://example.org:{one}", "from 1 to 65535") for one in ("0", "65536", "https")),
        *((f"https://{one}", "its host") for one in ("", "*.example.org", ".example.org", "a_b.org", "0.0.0.0", "1.2.3.400")),
        ("https://a.example,https://b.example", "one address"),
        ("https://me:secret@example.org", "a user or a password"),
    ],
)
def test_nonsense_is_refused_with_cause_and_fix(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], typed: str, cause: str
) -> None:
    monkeypatch.setenv(public_url.VARIABLE, typed)
    with pytest.raises(SystemExit, match="2"):
        public_url.read()
    said = capsys.readouterr().err
    assert said.startswith("BOARD_PUBLIC_URL=") and cause in said and public_url.EXAMPLE in said and "secret" not in said
