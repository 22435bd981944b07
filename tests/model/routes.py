"""Classifies the routes of the services for the model-based test, by what a GET of it must show and may show.

No route may show a marker (the unique word in a text) that the model hides from its reader. The classes below require more than
that, or allow more. A route may be listed again with a query.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta

from model.club import Club, Comment, Person, Post

# The bell's first page has 30 lines.
NOTIFICATIONS_ON_A_PAGE = 30


@dataclass
class Visit:
    """Somebody reads, and the parameters of a route stand for this post or comment, its board and its writer."""

    club: Club
    reader: Person
    text: Post | Comment

    @property
    def post(self) -> Post:
        return self.text.post

    def address(self, route: str) -> str:
        post, text, upload = self.post, self.text, self.text.upload
        comment_id = text.id if isinstance(text, Comment) else "1"
        values = {
            **dict.fromkeys(("comment_id", "parent_id"), comment_id),
            **dict.fromkeys(("writer_id", "user_id"), text.writer.id),
            "subject_id": comment_id if "/comment/" in route else post.id,
            "article_id": post.id,
            "board_id": post.board.id,
            "slug": post.board.slug,
            "name": text.writer.name,
            "word": post.topic,
            "day": str(self.club.today),
            "yesterday": str(self.club.today - timedelta(days=1)),
            "topic": "article-topic" if text is post else "comment-topic",
            "partition": str(int(text.id) % 3),
            "group": "notification",
            "side": "192",
        }
        path = route.partition(" ")[2]
        if route in UPLOADS and upload and upload.url.startswith(path.partition("{name}")[0]):
            return upload.url + path.partition("{name}")[2]
        if route == AVATAR and text.writer.avatar:
            return text.writer.avatar
        return re.sub(r"{(\w+)}", lambda parameter: values.get(parameter[1], "1"), path + QUERIES.get(route, ""))

    def words(self, *texts: Post | Comment, unless_blocked: bool = False) -> set[str]:
        """Return the markers of the titles and contents that the reader may read."""
        readable = [text for text in texts if self.club.may_read(self.reader, text)]
        if unless_blocked:
            readable = [text for text in readable if self.reader.blocked.isdisjoint((text.writer, text.post.writer))]
        return {marker for text in readable for marker in (text.content, getattr(text, "title", "")) if marker}

    def listed(self, *texts: Post | Comment) -> list[Post | Comment]:
        return [text for text in texts if self.club.is_listed_for(self.reader, text)]


def _routes(service: str, paths: str) -> set[str]:
    return {f"{service} {path}" for path in paths.split()}


def pattern_of(service: str, django_pattern: str) -> str:
    """Spell a route as this file does: `web /a/<id:article_id>` becomes `web /a/{article_id}`."""
    return f"{service} {re.sub(r'<[a-z]+:([a-z_]+)>', lambda parameter: '{' + parameter[1] + '}', django_pattern)}"


# Small pages, so that every list has cursors.
QUERIES = {
    "web /search": "?q={word}",
    "web /console/topics/{topic}/search": "?key={article_id}",
    "web /c/{comment_id}/reply": "?quote",
    "web /a/{article_id}/comments": "?quote",
    "search /v1/search": "?q={word}&page_size=4",
    "web /v1/home": "?page_size=4",
    "web /v1/lists/search": "?q={word}&page_size=4",
    "web /v1/threads/{article_id}": "?page_size=4",
    "web /v1/members": "?ids={user_id}",
    "article /v1/articles": "?page_size=4",
    "read-view /v1/articles": "?page_size=4",
    "comment /v1/comments": "?article_id={article_id}&page_size=4",
    "comment /v1/comments/states": "?ids={comment_id}",
    "comment /v1/comment-counts": "?ids={article_id}",
    "comment /v1/comment-counts/new": "?since={article_id}-0",
    "comment /v1/internal/comment-counts/new": "?since={article_id}-0",
    "comment /v1/writers/{writer_id}/comments": "?scope=all&page_size=100",
    "comment /v1/articles/{article_id}/first-comment": "?since=0",
    "article /v1/articles/cursors": "?every=100",
    **dict.fromkeys(_routes("article", "/v1/articles/states /v1/articles/gone /v1/articles/access"), "?ids={article_id}"),
    "article /v1/reading/articles": "?ids={article_id}",
    **dict.fromkeys(("article /v1/outbox", "comment /v1/outbox"), "?key={article_id}"),
}


@dataclass(frozen=True)
class PostList:
    """A list has each post in its range that is listed for the reader, and no other, not even by its id."""

    covers: Callable[[Visit, Post], bool] = lambda visit, post: True
    leaves_out_blocked: bool = False
    has_titles: bool = True
    # Lists have an emptied post only while it has shown comments. The article service knows nothing of comments.
    has_all_emptied: bool = False
    # A ranking has exactly the posts with points, unless they are emptied or imported. The best come first, and then the newest.
    is_ranking: bool = False

    def allowed(self, visit: Visit) -> list[Post]:
        posts = [post for post in visit.club.posts if self.covers(visit, post) and visit.listed(post)]
        posts = [post for post in posts if post.title or post.shown_comments or self.has_all_emptied]
        if self.is_ranking:
            posts = [post for post in posts if post.ranked_counts["score"] and post.title and not post.is_imported]
            posts.sort(key=lambda post: (post.ranked_counts["score"], int(post.id)), reverse=True)
        blocked = visit.reader.blocked if self.leaves_out_blocked and visit.reader.is_active else set()
        return [post for post in posts if post.writer not in blocked]


def _on_the_board(visit: Visit, post: Post) -> bool:
    return post.board is visit.post.board


def _by_the_writer(visit: Visit, post: Post) -> bool:
    return post.writer is visit.text.writer


def _on_the_writers_page(visit: Visit, post: Post) -> bool:
    return _by_the_writer(visit, post) and not post.writer.has_left and not post.writer.is_imported


def _of_today(visit: Visit, post: Post) -> bool:
    return visit.club.day_of(post) == visit.club.today


def _of_yesterday(visit: Visit, post: Post) -> bool:
    return visit.club.day_of(post) == visit.club.today - timedelta(days=1)


LISTS = {
    "web /": PostList(leaves_out_blocked=True),
    "web /?sort=active": PostList(leaves_out_blocked=True),
    "web /b/{slug}": PostList(_on_the_board, leaves_out_blocked=True),
    "web /u/{name}": PostList(_on_the_writers_page, leaves_out_blocked=True),
    "web /popular": PostList(leaves_out_blocked=True, is_ranking=True),
    "web /popular/{day}": PostList(_of_today, leaves_out_blocked=True, is_ranking=True),
    "web /v1/home": PostList(leaves_out_blocked=True),
    "web /v1/lists/popular": PostList(leaves_out_blocked=True, is_ranking=True),
    "web /feed.atom": PostList(),
    "web /b/{slug}.atom": PostList(_on_the_board),
    "web /popular.atom": PostList(_of_today, is_ranking=True),
    "web /sitemap.xml": PostList(has_titles=False),
    "web /sitemap-newest.xml": PostList(has_titles=False),
    "article /v1/articles": PostList(has_all_emptied=True),
    "article /v1/articles/slice": PostList(has_all_emptied=True),
    "read-view /v1/articles": PostList(),
    "read-view /v1/writers/{writer_id}/articles": PostList(_by_the_writer),
    "popular /v1/popular": PostList(_of_today, is_ranking=True),
    "popular /v1/popular?date={yesterday}": PostList(_of_yesterday, is_ranking=True),
    "popular /v1/popular?period=7d": PostList(is_ranking=True),
}


def _upload(visit: Visit, prefix: str) -> set[str]:
    upload = visit.text.upload
    return {upload.marker} if upload and upload.url.startswith(prefix) and visit.words(visit.text) else set()


def _found(visit: Visit, *, unless_blocked: bool) -> set[str]:
    return visit.words(*visit.listed(visit.post, *visit.post.comments), unless_blocked=unless_blocked)


def _saved(visit: Visit) -> set[str]:
    posts = visit.listed(*visit.reader.saved) if visit.reader.is_active else []
    return {post.title for post in posts} & visit.words(*posts, unless_blocked=True)


def _boards(visit: Visit) -> set[str]:
    boards = [board for board in visit.club.boards if visit.club.may_read_board(visit.reader, board)]
    return {marker for board in boards for marker in (board.name, board.description)}


def _post_page(visit: Visit) -> set[str]:
    post = visit.post
    poll = post.poll.markers if post.poll and visit.words(post, unless_blocked=True) else set()
    return visit.words(post, *post.comments, unless_blocked=True) | poll


def _quotable(visit: Visit, text: Post | Comment) -> set[str]:
    return {text.content} & visit.words(*visit.listed(text)) if visit.reader.is_active else set()


def _bell(visit: Visit) -> set[str]:
    notifications = visit.reader.notifications.values() if visit.reader.is_active else []
    unread = [found for found in notifications if not found.is_read]
    # Reports and removals take lines too.
    if len(unread) > NOTIFICATIONS_ON_A_PAGE - 10:
        return set()
    certain = [found for found in unread if found.is_certain and found.is_read is False and not found.is_withdrawn]
    posts = [found.text.post for found in certain if visit.listed(found.text) and visit.words(found.text, unless_blocked=True)]
    return {post.title for post in posts} - {""}


def _queue(visit: Visit) -> set[str]:
    reports = visit.club.reports if visit.reader.acts_as_staff else []
    return {marker for report in reports for marker in (report.note, report.wording)}


def _own_texts(visit: Visit, kind: type) -> set[str]:
    if not visit.club.is_writer_or_staff(visit.reader, visit.text):
        return set()
    return {text.content for text in visit.club.texts() if text.writer is visit.text.writer and isinstance(text, kind)} - {""}


def _latest_comment(visit: Visit) -> set[str]:
    """The page has the newest comments of a writer, of which some may be left out."""
    comments = [text for text in visit.club.texts() if isinstance(text, Comment) and text.writer is visit.text.writer]
    if visit.text.writer.is_imported:
        return set()
    latest = sorted(comments, key=lambda comment: int(comment.id))[-1:]
    return visit.words(*visit.listed(*latest), unless_blocked=True)


def _journey(visit: Visit) -> set[str]:
    may_read_console = visit.reader.acts_as_staff or not visit.club.has_anything_private
    return {visit.post.title} & visit.words(visit.post) if may_read_console else set()


def _the_comment(visit: Visit) -> set[str]:
    return visit.words(visit.text) if isinstance(visit.text, Comment) else set()


# Routes that have to show these markers.
SHOWING: dict[str, Callable[[Visit], set[str]]] = {
    "web /a/{article_id}": _post_page,
    "web /v1/threads/{article_id}": _post_page,
    "web /a/{article_id}/comments": lambda visit: _quotable(visit, visit.post),
    "web /c/{comment_id}/reply": lambda visit: _quotable(visit, visit.text) & _the_comment(visit),
    "web /b/{slug}": lambda visit: {visit.post.board.description} & _boards(visit),
    "web /search": lambda visit: _found(visit, unless_blocked=True),
    "web /v1/lists/search": lambda visit: _found(visit, unless_blocked=True),
    "web /u/{name}/comments": _latest_comment,
    "web /saved": _saved,
    "web /v1/saved": _saved,
    "web /notifications": _bell,
    "web /mod": _queue,
    "web /console/journey/{article_id}": _journey,
    "web /pictures/{name}": lambda visit: _upload(visit, "/pictures/"),
    "web /pictures/{name}/thumbnail": lambda visit: _upload(visit, "/pictures/"),
    "web /files/{name}": lambda visit: _upload(visit, "/files/"),
    "article /v1/boards": _boards,
    "article /v1/articles/{article_id}": lambda visit: visit.words(visit.post),
    "article /v1/articles/states": lambda visit: visit.words(*visit.listed(visit.post)),
    "article /v1/writers/{writer_id}/articles": lambda visit: _own_texts(visit, Post),
    "comment /v1/comments": lambda visit: visit.words(*visit.post.comments),
    "comment /v1/comments/{comment_id}": _the_comment,
    "comment /v1/writers/{writer_id}/comments": lambda visit: _own_texts(visit, Comment),
    "read-view /v1/articles/{article_id}": lambda visit: visit.words(*visit.listed(visit.post)),
    "search /v1/search": lambda visit: _found(visit, unless_blocked=False),
}
UPLOADS = {"web /pictures/{name}", "web /pictures/{name}/thumbnail", "web /files/{name}"}
AVATAR = "web /members/{user_id}/picture/{picture_hash}"
# Each with the key by which it sorts the posts below its pinned notices.
HOME: dict[str, Callable[[Post], int]] = {"web /": lambda post: int(post.id), "web /?sort=active": lambda post: post.active_at}
WITH_THUMBNAILS = {*HOME, "web /b/{slug}", "web /u/{name}"}
SEARCHES = {"web /search", "web /v1/lists/search", "search /v1/search"}
ATTENDANCE = "web /a/{article_id}/votes.csv"
# They concern one post and nothing else, so the name or id of somebody who has only voted in it betrays the vote.
ABOUT_ONE_POST = {
    *_routes("web", "/a/{article_id} /a/{article_id}/votes.csv /console/journey/{article_id} /v1/threads/{article_id}"),
    *_routes("article", "/v1/articles/{article_id} /v1/articles/{article_id}/poll /v1/articles/states /v1/outbox"),
    "read-view /v1/articles/{article_id}",
}
# A phone sends no cookies for them, so they give everybody a 200.
FOR_HOME_SCREENS = _routes("web", "/manifest.webmanifest /icon-{side}.png")

# Writers find their own texts here wherever those are, and staff find everybody's.
OWN_TEXTS = {
    *_routes("web", "/v1/accounts/me/data /settings/export/file /v1/files /v1/files/{file_id}"),
    "article /v1/writers/{writer_id}/articles",
    "article /v1/writers/{writer_id}/votes",
    "comment /v1/writers/{writer_id}/comments",
}

# The log keeps what was deleted until a purge, and staff read all of it. While anything is private, only they read the console.
CONSOLE = _routes(
    "web",
    """/console /console/topics /console/topics/{topic} /console/topics/{topic}/{partition} /console/groups
    /console/groups/{group} /console/queues /console/transactions /console/quorum /console/journey/{article_id} /console/outbox
    /console/dead-letters /console/history /console/chart.js /v1/console/groups
    /console/topics/{topic}/search /console/topics/{topic}/{partition}/{offset}""",
)

# Nobody else gets a 2xx.
FOR_STAFF = {
    *_routes(
        "web",
        """/mod /mod/closed /mod/copy/{text_id} /mod/article/{subject_id} /mod/comment/{subject_id} /mod/u /mod/u/{name}
        /mod/overview /mod/settings /mod/mail /mod/system /mod/backup /mod/list /mod/strangers
        /mod/site /mod/reading /mod/boards /mod/boards/{slug} /mod/sign-up /mod/sign-up/invitations /mod/reset/{name}
        /mod/authors /mod/authors/{writer_id} /mod/delete/{name} /mod/name/{user_id} /a/{article_id}/announce
        /console/actions/reset/{group} /console/actions/delete/{group} /console/actions/send/{topic}""",
    ),
    *_routes("notification", "/v1/notices/{article_id} /v1/internal/blocks /v1/internal/mail /v1/internal/mentions"),
}

# They may show whatever their reader may read.
MAY_SHOW_TEXTS = {
    *_routes(
        "web",
        """/a/{article_id}/edit /a/{article_id}/delete /a/{article_id}/notifications /c/{comment_id}/edit
        /c/{comment_id}/delete /report/article/{subject_id} /report/comment/{subject_id} /notifications/muted
        /notifications/following /a/{article_id}/votes.csv""",
    ),
    "comment /v1/comments/states",
    "article /v1/articles/{article_id}/poll",
    *_routes("notification", "/v1/notifications /v1/notifications/all /v1/follows /v1/mutes /v1/mutes/{article_id}"),
}

# They show no post, comment or upload to anybody. Many only take forms, or redirect.
WITHOUT_TEXTS = {
    *_routes(
        "web",
        """/v1/accounts /v1/tokens /v1/site /v1/pictures /v1/pictures/{picture_id} /pictures /setup /signup /login /logout /rules
        /modlog /settings /settings/password /settings/email /settings/mail /settings/data /settings/export /settings/delete
        /settings/blocks /settings/profile /preferences /forgot /forgot/sent /reset /reset/done /reset/ended /deleted
        /settings/name /settings/name/seen /settings/apps /v1/tokens/refresh /v1/tokens/revoke
        /v1/accounts/me /v1/accounts/me/name /v1/accounts/me/password /v1/changes
        /settings/second-factor /v1/articles/{article_id}/views /api /api/asyncapi.json /api/openapi.json /api/swagger-ui/{name}
        /mail/confirm /mail/unsubscribe /robots.txt /sitemap-{before}.xml /b/{slug}/new /b/{slug}/follow /u/{name}/block
        /a/{article_id}/like /a/{article_id}/vote /a/{article_id}/save /a/{article_id}/follow /a/{article_id}/comments/new
        /a/{article_id}/comments/latest /c/{comment_id} /c/{comment_id}/before /c/{comment_id}/below/{parent_id}
        /notifications/read /notifications/{notification_id} /members /members/names /members/{user_id}/approve
        /members/{user_id}/picture/{picture_hash} /mod/article/{subject_id}/dismiss /mod/comment/{subject_id}/dismiss
        /mod/boards/{slug}/position /mod/sign-up/invitations/{invitation_id}/revoke /learn /learn/{number} /console/drills
        /v1/members /v1/members/{user_id} /v1/blocks /v1/blocks/{user_id} /v1/reports /v1/saved/{article_id}
        /v1/threads/{article_id}/read
        /logo/{logo_hash} /console/drills/{name} /console/dead-letters/{topic}/{partition}/{offset} /console/actions""",
    ),
    *_routes(
        "article",
        """/v1/boards/{board_id} /v1/articles/cursors /v1/articles/total /v1/articles/gone /v1/articles/access
        /v1/articles/{article_id}/text /v1/articles/{article_id}/hidden /v1/articles/{article_id}/locked
        /v1/articles/{article_id}/pinned /v1/articles/{article_id}/board /v1/articles/{article_id}/likes
        /v1/articles/{article_id}/likes/me /v1/writers/{writer_id}/likes /v1/reading
        /v1/reading/articles /v1/decisions /v1/outbox /v1/articles/{article_id}/votes/me""",
    ),
    *_routes(
        "comment",
        """/v1/comments/{comment_id}/hidden /v1/comments/{comment_id}/place /v1/articles/{article_id}/comment-count
        /v1/articles/{article_id}/first-comment /v1/articles/{article_id}/last-comment /v1/comment-counts /v1/comment-counts/new
        /v1/internal/comment-counts/new /v1/decisions /v1/outbox""",
    ),
    *_routes(
        "notification",
        """/v1/notifications/count /v1/notifications/seen /v1/notifications/read /v1/notifications/{notification_id}/read
        /v1/notifications/selection /v1/threads/{article_id}/read /v1/follows/articles/{subject_id}
        /v1/follows/boards/{subject_id} /v1/blocks /v1/internal/staff /v1/replays""",
    ),
    *_routes("popular", "/v1/comparison /v1/replays"),
    *_routes("read-view", "/v1/comparison /v1/replays"),
    *_routes("search", "/v1/entries /v1/replays"),
}

CHECKED = sorted({*LISTS, *SHOWING, *OWN_TEXTS, *CONSOLE, *FOR_STAFF, *MAY_SHOW_TEXTS, *WITHOUT_TEXTS, *FOR_HOME_SCREENS})
# Every service has these. They are the same for everybody.
NOT_READ = ("/livez", "/readyz", "/v1/openapi")
