"""What the steps check when staff correct or hide somebody else's text. The notification is checked as for any decision."""

from random import Random

from model.checks import eventually, expect
from model.club import Club, Comment, Person, Post
from model.notifications import TEXT
from model.run import Run


def silent_mention(club: Club, text: Post | Comment, pick: Random) -> str:
    """Return a mention for staff to append. The model is not told of it, so a notification of it is reported as wrong."""
    if isinstance(text, Post) and text.poll:  # By editing only the poll, the writer would make the mention their own.
        return ""
    unaware = [person for person in club.members if (TEXT, text.id) not in person.notifications]
    return f" @{pick.choice(unaware).name}" if unaware else ""


def check_log(run: Run, staff: Person, text: Post | Comment, reason: str) -> None:
    def check() -> None:
        browser = run.browser_of(staff)
        decisions = browser.read(_kind_of(text), "/v1/decisions").json().get("items", [])
        logged = [(item["action"], item["subject_id"], item["staff_id"]) for item in decisions if item["reason"] == reason]
        expect(logged == [("edit", text.id, staff.id)], f"the correction of {text.id} is logged as {logged}")
        expect(reason in browser.read("web", "/modlog").text, f"/modlog lacks the correction of {text.id}")

    eventually(check)


def check_mark(run: Run, staff: Person, text: Post | Comment) -> None:
    """The REST API marks the corrected text, and the post's page marks exactly the texts that staff edited last."""
    kind, post = _kind_of(text), text.post
    comments = [comment for comment in post.living_comments if comment.writer not in staff.blocked]
    expected = sum(shown.edited_by_staff for shown in (post, *comments))

    def check() -> None:
        browser = run.browser_of(staff)
        expect(browser.read(kind, f"/v1/{kind}s/{text.id}").json().get("edited_by_staff"), f"{text.id} is not marked")
        count = browser.read("web", f"/a/{post.id}").text.count("edited by staff")
        expect(count == expected, f"/a/{post.id} has {count} marks, and the model {expected}")

    eventually(check)


def offered_hide_url(run: Run, staff: Person, text: Post | Comment) -> str:
    """Return the URL for hiding a text, after checking that the page for deleting it has a button that leads there."""
    kind = _kind_of(text)
    page, url = f"/{kind[0]}/{text.id}/delete", f"/mod/{kind}/{text.id}"
    eventually(lambda: expect(f'formaction="{url}"' in run.browser_of(staff).read("web", page).text, f"{page} offers no hiding"))
    return url


def _kind_of(text: Post | Comment) -> str:
    return "article" if isinstance(text, Post) else "comment"
