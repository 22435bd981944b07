"""Tests that an import drops a list's footer, and nothing else."""

import textwrap

import pytest
from board_web.club.importing import footers
from board_web.club.importing.footers import Footers
from board_web.club.importing.message import markdown_of

OWN = "We meet at nine.\n\n-- \nAnn Lee, treasurer of the club\nhttps://example.org/ann"
EZMLM = "To unsubscribe, e-mail: walk-unsubscribe@example.org\nFor additional commands, e-mail: walk-help@example.org"
STANDARD = {
    "mailman2": "________\nWalk mailing list\nwalk@example.org<mailto:walk@example.org>\nhttps://example.org/listinfo/walk",
    "pipermail": "________\nWalk mailing list\nwalk at example.org\nhttps://example.org/listinfo/walk",
    "translated": "________\nWalk mailing list\nwalk en example.org\nhttps://example.org/listinfo/walk",
    "mailman3": "________\nWalk mailing list -- walk@example.org\nTo unsubscribe send an email to walk-leave@example.org",
    "ezmlm": f"--------\n{EZMLM}",
    "google": '-- \nYou received this message because you are subscribed to the Google Groups "Hill Walk" group.\n'
    "To unsubscribe from this group and stop receiving emails from it, send an email to walk+unsubscribe@example.org.\n"
    "To view this discussion visit https://groups.google.com/d/msgid/walk/a_1%40example.org.",
    "groups.io": "-=-=-=-\nGroups.io Links: You receive all messages sent to this group.\n"
    "View/Reply Online (#12): https://groups.io/g/walk/message/12\nMute This Topic: https://groups.io/mt/1/2\n"
    "Group Owner: walk+owner@example.org\nUnsubscribe: https://groups.io/g/walk/unsub [ann@example.org]\n-=-=-=-",
}


def learned_from(texts: list[str], senders: int = 5) -> Footers:
    learned = Footers()
    for number, text in enumerate(texts):
        learned.learn(markdown_of(text), f"sender{number % senders}")
    return learned


def assert_leaves(learned: Footers, text: str, expected: str) -> None:
    assert learned.remove(markdown_of(text)) == markdown_of(expected)


@pytest.mark.parametrize("footer", STANDARD.values(), ids=STANDARD)
def test_a_standard_footer_goes_and_the_words_around_it_stay(footer: str) -> None:
    assert_leaves(Footers(), f"{OWN}\n{footer}", OWN)
    for below in ("PS: Bring boots.", "https://example.org/map", "<https://example.org/map>"):
        assert_leaves(Footers(), f"{OWN}\n{footer}\n{below}", f"{OWN}\n\n{below}")
    rewrapped = "\n".join(textwrap.fill(line, 30, break_long_words=False, break_on_hyphens=False) for line in footer.split("\n"))
    assert_leaves(Footers(), f"> When?\n{textwrap.indent(rewrapped, '> > ')}\nAt nine.", "> When?\n\nAt nine.")


def test_a_footer_from_html_goes() -> None:
    footer = (
        "---\n\n**Groups.io Links:**\n\nYou receive all messages sent to this group.\n\n"
        "[View/Reply Online (#12)](https://groups.io/1) | [Reply to Group](mailto:walk@example.org)  \n"
        "[Your Subscription](https://groups.io/2) | [Unsubscribe](https://groups.io/3) [ann@example.org]"
    )
    assert Footers().remove(f"Yes.\n\n{footer}") == "Yes."


@pytest.mark.parametrize(
    "footer",
    [
        "********\nThe Hill Walkers, founded in 1921\n********",
        "--\n산악회 메일입니다.\n\n수신 거부: https://example.org/leave/{0}",
        "Hill Walkers, message #{0}\nTo unsubscribe, write to leave-{0}@example.org",
        f"--\nPlease be kind to each other.\n{STANDARD['google']}",
    ],
)
def test_a_clubs_own_footer_is_learned_without_the_greeting_above_it(footer: str) -> None:
    learned = learned_from([f"Walk {number}\nBest regards\n{footer.format(number)}" for number in range(6)])
    assert_leaves(learned, f"Yes.\nBest regards\n{footer.format(99)}", "Yes.\nBest regards")
    assert_leaves(learned, f"> When?\n{textwrap.indent(footer.format(7), '> ')}\n\nNow.", "> When?\n\nNow.")


def test_signatures_and_greetings_are_not_learned() -> None:
    assert_leaves(learned_from([OWN] * 9, senders=2), OWN, OWN)
    assert_leaves(learned_from([OWN] * 4 + ["Yes."] * 5), OWN, OWN)
    greeting = "Yes.\n\nThanks, and see you all on Sunday"
    assert_leaves(learned_from([greeting] * 9), greeting, greeting)
    footer = "\n\nUnsubscribe at https://example.org/leave"
    assert_leaves(learned_from([OWN + footer] * 6 + ["Yes." + footer] * 3), OWN + footer, OWN)


@pytest.mark.parametrize("text", [f"Do this:\n{EZMLM}\nThat is all.", f"Hi\n{EZMLM} is broken", f"```\n--\n{EZMLM}\n```"])
def test_an_author_may_write_about_the_footer(text: str) -> None:
    assert learned_from([f"Yes.\n--\n{EZMLM}"] * 5).remove(text) == text


def test_memory_is_bounded_and_a_late_footer_is_still_learned(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(footers, "ENDINGS_MAX", 10)
    late = "Yes.\n--\nUnsubscribe at https://example.org/leave"
    learned = learned_from([f"Yes.\n--\nThe saying of day {number}" for number in range(50)] + [late] * 3)
    assert len(learned._tallies) <= 10
    assert_leaves(learned, late, "Yes.")
