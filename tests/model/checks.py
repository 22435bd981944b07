"""The checks of the model-based test: they compare what the real board shows and mails with what the model allows.

Every text contains a marker, a word that occurs nowhere else, so a leak is a marker in a response to somebody who may not read
it.
"""

import csv
import email
import email.policy
import re
import time
from collections import Counter, defaultdict, deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import quote

from mail_server import text_of
from model import facts, routes
from model.browser import Browser, Response
from model.club import MARKER, Club, Person, kind_of
from model.notifications import DECISION, NOTICE, TEXT, Key, Notifications
from model.routes import Visit

# "A change takes effect within 10 seconds" (docs/private.md). A request that begins later must not show what was taken away.
GRACE_SECONDS = 10.0
# After the events have arrived, only a cache or a missed timeout can delay the right response.
PATIENCE_SECONDS = 40.0
RETRY_SECONDS = 0.2
TEXT_KINDS = {"title", "post", "comment", "file", "filename", "question", "option"}
HOME_PINNED = 5


class Difference(AssertionError):
    """A response differs from the model in a way that may be temporary, so the check is retried."""


def eventually(check: Callable[[], None]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        with suppress(Difference):
            return check()
        time.sleep(RETRY_SECONDS)
    return check()


def expect(is_right: object, difference: str) -> None:
    if not is_right:
        raise Difference(difference)


class Checks:
    """All checks of one run. The object survives a restore, which replaces `notifications` by the model of the backup."""

    def __init__(self, notifications: Notifications, browser_of: Callable[[Person], Browser]) -> None:
        self.notifications, self._browser_of = notifications, browser_of
        self.markers: set[str] = set()
        self.post_ids: set[str] = set()
        # By key, what each reader could see at some time since the events last arrived. Then the same of earlier periods,
        # each with the time at which its grace ends.
        self._recently_visible: dict[str, set[str]] = defaultdict(set)
        self._formerly_visible: deque[tuple[float, dict[str, set[str]]]] = deque()
        # By key, what a mail may have had since all mail last arrived.
        self._mailable: dict[str, set[str]] = defaultdict(set)
        # The keys of those who have not had a limited subscription all that time.
        self._unlimited: set[str] = set()
        # A quotation repeats a marker, so these may be in several mails.
        self.quoted: set[str] = set()
        self._own_comments: dict[str, set[str]] = defaultdict(set)
        self._followed_links: set[tuple[object, ...]] = set()
        self.mails = 0
        self.times_mailed: Counter[tuple[str, str]] = Counter()  # By a member's key and a marker.

    @property
    def club(self) -> Club:
        return self.notifications.club

    def markers_in(self, text: str) -> set[str]:
        return self.markers.intersection(MARKER.findall(text))

    def after_step(self) -> None:
        for person in self.club.readers:
            visible = self.club.visible_to(person)
            self._recently_visible[person.key] |= visible
            if person.is_active and person.is_subscribed:
                self._mailable[person.key] |= visible
                self._unlimited |= set() if person.is_limited else {person.key}
        staff = [person for person in self.club.people if person.is_staff]
        for post in self.club.posts:
            named = [person for text in (post, *post.comments) for person in (text.writer, text.mentioned) if person]
            post.involved.update(named, post.likes, staff)
            for comment in post.comments:
                self._own_comments[comment.writer.key].add(comment.content)

    def events_have_arrived(self) -> None:
        now = time.monotonic()
        while self._formerly_visible and self._formerly_visible[0][0] < now:
            self._formerly_visible.popleft()
        self._formerly_visible.append((now + GRACE_SECONDS, self._recently_visible))
        self._recently_visible = defaultdict(set)
        self.after_step()

    def mail_has_arrived(self) -> None:
        self._mailable.clear()
        self._unlimited.clear()
        self.after_step()

    def lately_visible(self, reader: Person, began: float) -> set[str]:
        """Return what the reader can see, or could see within the grace before `began`."""
        formerly = [visible[reader.key] for until, visible in self._formerly_visible if began < until]
        return self._recently_visible[reader.key].union(*formerly)

    def require_no_leak(self, reader: Person, found: set[str], where: str, began: float, also: set[str] | None = None) -> None:
        """Raise Difference for what the reader could see until a moment ago, and AssertionError for anything else."""
        extra = found - self.club.visible_to(reader) - (also or set())
        leaked = extra - self.lately_visible(reader, began)
        assert not leaked, f"{where} shows {sorted(leaked)} to {reader.name}"
        expect(not extra, f"{where} still shows {sorted(extra)} to {reader.name}")

    def _pages(self, reader: Person, service: str, path: str, *, follows_cursor: bool = True) -> list[Response]:
        browser = self._browser_of(reader)
        # `read` sends a prefetch, which the link of a notification refuses.
        is_link = path == "/notifications/1"
        pages = [browser.request(service, "GET", path) if is_link else browser.read(service, path)]
        if is_link and not pages[0].is_refusal and "?gone=" not in pages[0].location:
            # The notification is this reader's, and is read now. The model does not know which one has that id.
            self.notifications.mark_read(reader, lambda found: True, is_sure=False)
        while follows_cursor and path.startswith("/v1/") and pages[-1].status == 200:
            if not (cursor := pages[-1].json().get("next_cursor")):
                break
            pages.append(browser.read(service, f"{path}{'&' if '?' in path else '?'}cursor={quote(cursor)}"))
        return pages

    def check_route(self, route: str, visit: Visit) -> None:
        eventually(lambda: self._check_route(route, visit))

    def _check_route(self, route: str, visit: Visit) -> None:
        club, reader, service, path = self.club, visit.reader, route.partition(" ")[0], visit.address(route)
        where, began = f"{service} {path}", time.monotonic()
        pages = self._pages(reader, service, path, follows_cursor=route in routes.LISTS or route in routes.SHOWING)
        whole, status, upload = "\n".join(page.whole for page in pages), pages[0].status, visit.text.upload
        found = self.markers_in(whole) | ({upload.marker} if upload and path.startswith(upload.url) and status == 200 else set())
        if not (route in routes.CONSOLE and reader.acts_as_staff):
            self.require_no_leak(reader, found, where, began, self._also_allowed(route, visit, found))
        texts = {marker for marker in found if kind_of(marker) in TEXT_KINDS}
        assert not (route in routes.WITHOUT_TEXTS and texts), f"{where} is classified as without texts, and has {texts}"
        is_private = club.has_anything_private
        if route in routes.FOR_STAFF or (route in routes.CONSOLE and is_private):
            expect(reader.acts_as_staff or status >= 300, f"{where} is for staff, and gives {reader.name} {pages[0]}")
        if route in routes.ABOUT_ONE_POST:
            _check_hidden_voters(visit, whole, where)
        assert status == 200 or route not in routes.FOR_HOME_SCREENS, f"{where} gives {reader.name} {pages[0]}"
        # The token of somebody who is suspended or has left is refused altogether.
        if reader.id and not reader.is_active and path.startswith("/v1/"):
            return
        if route in routes.SHOWING:
            missing = routes.SHOWING[route](visit) - found
            expect(not missing, f"{where} does not show {sorted(missing)} to {reader.name}: {pages[0]}")
        self._check_facts(route, visit, pages, where)
        if route in routes.LISTS:
            self._check_list(route, visit, whole, where)
        if route in routes.SEARCHES:
            unlisted = texts - set().union(*(text.markers for text in visit.listed(*club.texts())))
            expect(not unlisted, f"{where} finds the hidden {sorted(unlisted)} for {reader.name}")
        if route == routes.ATTENDANCE:
            _check_attendance(visit, pages[0], where)
        if route == "web /a/{article_id}" and status == 200:
            _check_voters_on_page(visit, whole, where)
        if route == routes.AVATAR:
            writer = visit.text.writer
            is_shown = writer.avatar and not writer.has_left and (writer.is_active or reader.acts_as_staff)
            expect((status == 200) == bool(is_shown and reader.belongs_to(club.site)), f"{where} gives {reader.name} {status}")
        if route in routes.HOME and status == 200:
            _check_home_order(route, visit, whole, where)
            self._check_unread_counts(reader, whole)
        if service == "web" and status == 200:
            self._check_avatars(reader, whole, where)
            self._check_links(reader, pages[0], where, is_private=is_private)

    def _check_facts(self, route: str, visit: Visit, pages: list[Response], where: str) -> None:
        is_given, pairs = pages[0].status == 200, list[tuple[object, object]]()
        if route in facts.COMPARED:
            pairs.append(facts.COMPARED[route](visit, pages[0].json() if is_given else None))
        if is_given and route.endswith("/v1/articles/{article_id}"):
            pairs.append(facts.of_post(visit.post, pages[0].json()))
        if is_given and route in routes.LISTS and route.endswith("/articles"):
            items = {item["id"]: item for page in pages if page.status == 200 for item in page.json()["items"]}
            pairs += [facts.of_post(post, items[post.id]) for post in self.club.posts if post.id in items]
        for shown, expected in pairs:
            expect(shown == expected, f"{where} gives {visit.reader.name} {shown}, and the model {expected}")

    def _also_allowed(self, route: str, visit: Visit, found: set[str]) -> set[str]:
        club, reader = self.club, visit.reader
        if not reader.is_active:
            return set()
        # An owner sees an upload until the board has noticed that it was posted.
        if route in routes.UPLOADS and reader is visit.text.writer:
            return {marker for marker in found if kind_of(marker) in ("file", "filename")}
        if route == "web /settings/export/file":
            return reader.exported | reader.uploaded
        if route not in routes.OWN_TEXTS:
            return set()
        # An upload that no text uses stays with its owner until it is swept.
        uploads = {marker for marker in found if kind_of(marker) == "filename" and route.startswith("web ")}
        writer = visit.text.writer if reader.is_staff and "{writer_id}" in route else reader
        return club.written_by(writer).union(uploads, *club.votes_of(reader).values())

    def _check_list(self, route: str, visit: Visit, whole: str, where: str) -> None:
        post_list, reader = routes.LISTS[route], visit.reader
        # A page that ends with a blocked person's post leaves it out, but continues after it. So its id may be the cursor.
        for post in visit.listed(*self.club.posts):
            whole = re.sub(rf'"next_cursor": ?"{post.id}"', "", whole)
        ids, required = self.post_ids.intersection(re.findall(r"\d{10,}", whole)), post_list.allowed(visit)
        allowed = list(required)
        if route == "web /u/{name}" and reader is visit.text.writer:
            # No list leads to a hidden post, so its writer's own page does.
            allowed += [post for post in self.club.posts if post.writer is reader and self.club.may_read(reader, post)]
        extra = ids - {post.id for post in allowed}
        expect(not extra, f"{where} lists the posts {sorted(extra)} for {reader.name}")
        missing = [post.id for post in required if post.id not in ids or (post_list.has_titles and post.title not in whole)]
        expect(not missing, f"{where} does not list the posts {missing} for {reader.name}")
        if post_list.is_ranking:
            order = sorted(ids, key=whole.index)
            expect(order == [post.id for post in required], f"{where} has the wrong order {order} for {reader.name}")
        if route in routes.WITH_THUMBNAILS:
            found = set(re.findall(r'src="([^"]*)/thumbnail"', whole))
            pictures = {post.upload.url for post in required if post.upload and post.upload.url.startswith("/pictures/")}
            expect(found == pictures, f"{where} has the thumbnails {found} for {reader.name}, not {pictures}")

    def _check_avatars(self, reader: Person, whole: str, where: str) -> None:
        """Only staff see the picture of a suspended member, and nobody a replaced one or that of somebody who has left."""
        members = self.club.members if reader.belongs_to(self.club.site) else []
        allowed = {person.avatar for person in members if person.is_active or reader.acts_as_staff}
        extra = set(re.findall(r"/members/\d+/picture/\w+", whole)) - allowed
        expect(not extra, f"{where} shows {reader.name} the avatars {extra}")

    def _check_unread_counts(self, reader: Person, whole: str) -> None:
        """The sidebar counts the listed posts that others have written since the reader joined, except emptied ones."""
        links = dict(re.findall(r'href="/b/([\w-]+)"[^>]*>(.*?)</a>', whole.partition("</nav>")[0]))
        posts = [post for post in self.club.posts if reader.is_active and self.club.is_listed_for(reader, post)]
        posts = [post for post in posts if int(post.id) > int(reader.id) and post.writer not in {reader, *reader.blocked}]
        for board in self.club.boards:
            count = sum(map(int, re.findall(r"Not read yet: </span>(\d+)", links.get(board.slug, ""))))
            new = {post for post in posts if post.board is board and post.title}
            expect(len(new - reader.opened) <= count <= len(new), f"{reader.name} has {count} unread posts on {board.slug}")

    def _check_links(self, reader: Person, page: Response, where: str, *, is_private: bool) -> None:
        """A page must not offer what its reader is refused. Each link is followed once for each kind of reader."""
        for link in sorted(set(re.findall(r'<a\b[^>]*\bhref="\s*(/[^"#?\s]*)', page.text))):
            key = reader.is_active, reader.is_staff, is_private, self.club.site, re.sub(r"\d+", "", link)
            # What a link with an id leads to may have been hidden or deleted since.
            if key not in self._followed_links and not re.search(r"^/(a|c|notifications|report/\w+)/\d", link):
                response = self._browser_of(reader).read("web", link)
                expect(response.status != 403, f"{where} offers {reader.name} the link {link}, which gives {response}")
                self._followed_links.add(key)

    def check_export(self, person: Person, response: Response, began: float) -> None:
        """A member's data has all their texts, likes and votes, and of others only what they may read."""
        data, found, own = response.json(), self.markers_in(response.text), self.club.written_by(person)
        votes = self.club.votes_of(person)
        with suppress(Difference):
            self.require_no_leak(person, found, "the export", began, own.union(person.uploaded, *votes.values()))
        assert {vote["article_id"]: set(vote["options"]) for vote in data["votes"]} == votes
        fields = [text.get(name) for text in data["posts"] + data["comments"] for name in ("title", "content", "poll")]
        texts = self.markers_in(str(fields))
        written = {marker for marker in own if kind_of(marker) != "file"}
        assert texts == written, f"the export lacks {written - texts}, and has {texts - written}"
        liked = {like["article_id"] for like in data["likes"]}
        assert liked == {post.id for post in self.club.living_posts if person in post.likes}

    def check_notifications(self, person: Person) -> None:
        eventually(lambda: self._check_notifications(person))

    def _items(self, person: Person, path: str) -> list[dict[str, Any]]:
        began, pages = time.monotonic(), self._pages(person, "notification", f"{path}?page_size=100")
        self.require_no_leak(person, self.markers_in("".join(page.text for page in pages)), path, began)
        expect(all(page.status == 200 for page in pages), f"{path} gives {person.name} {pages[-1]}")
        return [item for page in pages for item in page.json()["items"]]

    def _check_notifications(self, person: Person) -> None:
        """Each notification that has to exist is there once, and no other."""
        shown = {key: found for key, found in person.notifications.items() if self.notifications.is_shown(person, found)}
        items = [item for item in self._items(person, "/v1/notifications/all") if self._is_modelled(item)]
        counts = Counter(map(_key_of, items))
        assert max(counts.values(), default=1) == 1, f"{person.name} was told twice of {counts.most_common(1)}"
        expect(counts.keys() <= shown.keys(), f"{person.name} is told of {counts.keys() - shown.keys()} without a reason")
        missing = {key for key, found in shown.items() if found.is_certain} - counts.keys()
        expect(not missing, f"{person.name} is not told of {missing}")
        for item in items:
            found = shown[_key_of(item)]
            is_read = found.is_silent or found.is_read
            expect(is_read in (None, item["read"]), f"{found.key} of {person.name} has read={item['read']}")
        unread = [item for item in items if not item["read"] and shown[_key_of(item)].actor not in person.blocked]
        bell = [item for item in self._items(person, "/v1/notifications") if self._is_modelled(item) and not item["read"]]
        expect(sum(item["count"] for item in bell) == len(unread), f"the bell of {person.name} has {bell}, not {unread}")

    def _is_modelled(self, item: dict[str, Any]) -> bool:
        """Left out are the staff's queues, removals of all that somebody wrote, and decisions that the model has dropped."""
        return item["reason"] in self.markers if item["kind"] == "decision" else item["article_id"] is not None

    def check_report_notifications(self, staff: Person, new_reports: int) -> None:
        """Staff have an unread notification of each open report that came after they last marked everything as read."""

        def check() -> None:
            items = self._items(staff, "/v1/notifications")
            unread = sum(item["count"] for item in items if item["kind"] == "report" and not item["read"])
            expect(new_reports <= unread <= len(self.club.reports), f"{staff.name} is told of {unread} reports")

        eventually(check)

    def check_mail(self, received: bytes) -> None:
        """A mail has only what its recipient could read, has a cause, and repeats no earlier mail."""
        message = email.message_from_bytes(received, policy=email.policy.default)
        text = f"{message['Subject']}\n{text_of(message)}"
        only_in_html = self.markers_in(text_of(message, "html")) - self.markers_in(text)
        assert not only_in_html, f"only the HTML part of a mail has {only_in_html}"
        if not (found := self.markers_in(text)):
            return
        self.mails += 1
        person = next(person for person in self.club.people if person.address in message["To"])
        assert found <= self._mailable[person.key], f"{person.name} was mailed {found - self._mailable[person.key]}:\n{text}"
        # A decision about a member's own comment quotes it each time.
        person.mailed |= found & self.quoted
        for marker in sorted(found - self._own_comments[person.key] - self.quoted):
            if kind_of(marker) in ("post", "comment", "reason"):
                person.mailed.add(marker)
                self.times_mailed[person.key, marker] += text.count(marker)
                causes = [cause for cause in person.notifications.values() if marker in cause.wordings and not cause.is_silent]
                assert any(cause.may_be_mailed for cause in causes), f"{person.name} was mailed without a cause:\n{text}"
                # A post can be mailed as a new post and again as a notice, but once for each.
                assert self.times_mailed[person.key, marker] <= len(causes), f"{person.name} was mailed {marker} twice"
                is_wanted = person.key in self._unlimited or any(cause.is_for_limited for cause in causes)
                assert is_wanted, f"{person.name} has a limited subscription, and was mailed:\n{text}"
                if all(cause.key[0] != DECISION for cause in causes):
                    about = [cause for cause in person.notifications.values() if cause.key[1] == causes[0].key[1]]
                    wordings = set().union(*(cause.wordings for cause in about)) & (person.mailed - self.quoted)
                    assert len(wordings) <= len(about), f"{person.name} was mailed one text as {wordings}"

    def check_nothing_is_unmailed(self) -> None:
        for person in self.club.members:
            unmailed = [
                key for key, found in person.notifications.items() if found.must_be_mailed and not found.wordings & person.mailed
            ]
            assert not unmailed, f"{person.name} got no mail of {unmailed}"

    def check_erased(self, data: Path) -> None:
        """After a purge, no file has a text that was deleted or edited away, unless a report keeps it."""
        kept = self.club.kept_for_staff.union(self.club.unnoticed_uploads, *(text.markers for text in self.club.texts()))
        for path in (path for path in data.rglob("*") if path.suffix not in (".index", ".timeindex")):
            with suppress(FileNotFoundError, IsADirectoryError):
                found = self.markers_in(path.read_bytes().decode("latin-1")) - kept
                left = sorted(marker for marker in found if kind_of(marker) in TEXT_KINDS - {"filename"})
                assert not left, f"the purge has left {left} in {path}"


def _key_of(item: dict[str, Any]) -> Key:
    if item["kind"] == "decision":
        return DECISION, item["reason"]
    return (NOTICE if item["kind"] == "notice" else TEXT), item["comment_id"] or item["article_id"]


def _check_home_order(route: str, visit: Visit, whole: str, where: str) -> None:
    """The notices come first, beginning with the boards on which only staff write."""
    posts = routes.LISTS[route].allowed(visit)
    pinned = [post for post in posts if post.is_pinned]
    notices = sorted(pinned, key=lambda post: (post.board.only_staff_write, int(post.id)), reverse=True)[:HOME_PINNED]
    others = sorted((post for post in posts if post not in notices), key=routes.HOME[route], reverse=True)
    rows = [(post_id, bool(mark)) for post_id, mark in re.findall(r'<li data-article="(\d+)"( class="pinned")?', whole)]
    expected = [(post.id, post in notices) for post in notices + others]
    expect(rows == expected, f"{where} shows {visit.reader.name} the rows {rows}, and the model {expected}")


def _check_hidden_voters(visit: Visit, whole: str, where: str) -> None:
    if (poll := visit.post.poll) and not poll.names_shown:
        words = set(re.findall(r"\w+", whole))
        named = [
            voter.name for voter in poll.votes.keys() - visit.post.involved - {visit.reader} if words & {voter.name, voter.id}
        ]
        assert not named, f"{where} shows {visit.reader.name} the hidden voters {named}"


def _check_voters_on_page(visit: Visit, whole: str, where: str) -> None:
    if (poll := visit.post.poll) and visit.words(visit.post, unless_blocked=True):
        names = re.findall(r"\bmember\d+", whole.partition('id="poll"')[2].partition("</fieldset>")[0])
        expected = [voter.name for option in poll.options for voter in poll.voters_of(option) if poll.names_shown]
        expect(names == expected, f"{where} shows {visit.reader.name} the voters {names}, and the model {expected}")


def _check_attendance(visit: Visit, response: Response, where: str) -> None:
    """Only the post's writer and staff get the list, and only if the names are shown."""
    post, poll, reader = visit.post, visit.post.poll, visit.reader
    rows = list(csv.reader(response.text.splitlines()))[1:] if response.status == 200 else None
    expected = None
    if (
        poll
        and poll.names_shown
        and (reader is post.writer or reader.is_staff)
        and reader.is_active
        and visit.club.may_read(reader, post)
    ):
        expected = []
        for option in poll.options:
            expected += [[voter.name, option] for voter in poll.voters_of(option)]
            expected += [["former member", option]] * poll.anonymized_count(option)
    expect(rows == expected, f"{where} gives {reader.name} {rows}, and the model {expected}")
