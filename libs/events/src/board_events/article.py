"""Events of the article service, on article-topic. Owned by that service.

`article.created`, `article.updated`, `article.deleted` carry the article's own version as `aggregateversion`; likes are a
separate aggregate (`article-likes`), with absolute counts and a version that grows with each change.

`article.hidden` means that nobody but its author and staff may read the article. It can be shown again: then `article.updated`
has a newer version and all of it. A move to another board is one of these two with another `board_id`.

Whether the article is locked and pinned is a third aggregate (`article-moderation`); `article.moderated` carries both.
`article.decided` is a row of the log of decisions: who decided what, and why. Its subject is the decision.
"""

SOURCE = "board/article"
ARTICLE, LIKES, VIEWS = "article", "article-likes", "article-views"
CREATED, UPDATED, DELETED = "article.created", "article.updated", "article.deleted"
HIDDEN = "article.hidden"
MODERATION, MODERATED = "article-moderation", "article.moderated"
DECISION, DECIDED = "decision", "article.decided"
# Published by the web service, which counts them.
VIEWED = "article.viewed"
LIKED, UNLIKED = "article.liked", "article.unliked"
# Published by a republish only: how many like the article, without who.
LIKES_COUNTED = "article.likes-counted"
