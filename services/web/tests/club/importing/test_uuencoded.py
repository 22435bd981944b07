"""A uuencoded file in a mail becomes a file, or a note if it is damaged."""

import base64
import binascii

import pytest
from board_web.club.importing import mail

DATA = bytes(range(256)) + bytes(100) + b"the end"


def encoded(*, backtick=True):
    lines = [binascii.b2a_uu(DATA[start : start + 45], backtick=backtick).decode() for start in range(0, len(DATA) + 45, 45)]
    return f"begin 666 my map.png\n{''.join(lines)}end\n"


def parse(body, headers=""):
    return mail.parse(f"From a@example.org Mon Jan  2 11:29:44 2012\nFrom: a@example.org\n{headers}\n{body}".encode())


WHOLE = encoded()
LINE = WHOLE.splitlines()[2]
INTACT = {
    "backticks": WHOLE,
    "spaces": encoded(backtick=False),
    "stripped spaces": "".join(f"{line.rstrip()}\n" for line in encoded(backtick=False).splitlines()),
    "CRLF": WHOLE.replace("\n", "\r\n"),
    "Pipermail": WHOLE.replace("@", " at "),
    "checksum character": WHOLE.replace(LINE, f"{LINE}X"),
    "quoted": "".join(f"> {line}\n" for line in WHOLE.splitlines()),
    "base64": f"begin-base64 644 my map.png\n{base64.encodebytes(DATA).decode()}====\n",
}
DAMAGED = {
    "no end": WHOLE[:200] + "\n",
    "cut line": WHOLE.replace(LINE, LINE[:50]),
    "wrapped line": WHOLE.replace(LINE, f"{LINE[:50]}\n{LINE[50:]}"),
    "hidden address": WHOLE.replace(LINE, f"{LINE[:30]}[email protected]{LINE[47:]}"),
    "one short line": "begin 666 my map.png\n#8~~T\n`\nend\n",
}


@pytest.mark.parametrize("form", INTACT)
def test_files_are_taken_out_of_the_text(form):
    message = parse(f"Before\n{INTACT[form]}Between\n{INTACT[form]}After", "Content-Type: text/plain; format=flowed\n")
    assert (message.text, message.files, message.losses) == ("Before\nBetween\nAfter", [("my map.png", DATA)] * 2, [])


@pytest.mark.parametrize("form", DAMAGED)
def test_a_damaged_file_is_noted_and_the_words_around_it_stay(form):
    after = "MEET AT THE STATION AT NINE, AND BRING YOUR OWN LUNCH PLEASE!"
    message = parse(f"Before\n{DAMAGED[form]}\n{after}\n{WHOLE}")
    assert message.losses == ["the uuencoded file my map.png is damaged or incomplete"]
    assert message.text.startswith("Before\n") and after in message.text and LINE not in message.text
    assert len(message.files) == 1


def test_a_damaged_mime_part_is_noted():
    headers = "Content-Type: image/png\nContent-Transfer-Encoding: x-uuencode\n"
    assert not parse(WHOLE, headers).losses
    assert parse(DAMAGED["no end"], headers).losses


@pytest.mark.parametrize("text", ["We\nbegin 100 metres on\nand go to the\nend", "begin 1030 sharp\nBRING FOOD\nend"])
def test_words_that_resemble_a_header_stay(text):
    message = parse(text)
    assert (message.text, message.files, message.losses) == (text, [], [])
