"""The names of the events about articles (posts), on article-topic. The article service publishes all but `article.viewed`.

An article consists of several aggregates (parts that are versioned separately). An event carries the whole new state of one
aggregate and its version, so a consumer keeps the highest version and can ignore duplicates and late events.

- `article` is the text and the board: `article.created`, `article.updated`, `article.hidden` and `article.deleted`. Only the
  author and staff may read a hidden article, so `article.hidden` has no text. When it is shown again, `article.updated` has all
  of it. A move to another board is an `article.updated` or `article.hidden` with another `board_id`.
- `article-likes` is the number of likes: `article.liked`, `article.unliked` and `article.likes-counted`.
- `article-moderation` is whether the article is locked and pinned: `article.moderated`.
- `article-votes` is the number of people who have voted in its poll: `article.voted`, which names no voter and no option.
- `article-views` is the number of views: `article.viewed`.

`article.created` and `article.updated` have the field `reading` if only members or staff could read the article at that time.
Making a board private sends no events, so a consumer that shows articles must also ask `board_rules.reading`.

`article.decided` is an entry of the moderation log: who decided what, and why. Its subject is the decision, not the article.
"""

SOURCE = "board/article"  # The publisher's name in each event.
ARTICLE, LIKES, VIEWS = "article", "article-likes", "article-views"
CREATED, UPDATED, DELETED = "article.created", "article.updated", "article.deleted"
HIDDEN = "article.hidden"
MODERATION, MODERATED = "article-moderation", "article.moderated"
DECISION, DECIDED = "decision", "article.decided"
VOTES, VOTED = "article-votes", "article.voted"
VIEWED = "article.viewed"  # Published by the web service, which counts the views.
LIKED, UNLIKED = "article.liked", "article.unliked"
# Only a republish (which writes the database's current state to Kafka again) sends this. It has the count, and no user.
LIKES_COUNTED = "article.likes-counted"
