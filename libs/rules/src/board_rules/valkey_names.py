"""The names of the Valkey keys and channels that one service writes and another reads (see `servicekit.runtime.valkey_names`)."""

# The article service writes these.
LIKE_VERSION = "article:like-version:{article_id}"
READING = "article:reading"  # Both a key and a channel, with "public REVISION" or "private REVISION".
READING_CLOSING = "article:reading:closing"  # While it exists, a transaction may be about to make something private.
READING_SERVER = "article:reading:server"  # The identity of the server that has stored READING.

# The notification service writes these, and web reads them.
# A hash from member id to the count of unseen notifications, without zeros, and a channel with "MEMBER COUNT" for each change.
UNSEEN_COUNTS = "notification:unseen"
UNREAD_THREADS = "notification:threads"  # Likewise, with each member's Bloom filter of the posts with unread notifications.

# Web writes this, and popular reads it.
TIME_ZONE = "board_web:time-zone"
