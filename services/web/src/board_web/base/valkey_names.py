"""The names of web's own Valkey keys and channels. `servicekit.runtime.valkey_names` has the rules for them."""

CACHE_MARKER = "board_web:cache-marker"
PAGES_OPEN = "board_web:pages-open"  # Exists while any process of web has an open page, and a little longer.
VIEWS_CHANNEL = "board_web:news"  # Sends new totals of views to the open pages.
CLUSTER_CHANNEL = "board_web:cluster"  # Sends the state of the Kafka cluster to the open pages.
PEERS_CHANNEL = "board_web:peers"  # Messages among the processes of web.

# Counting views.
SEEN_BY_READER = "board_web:seen:{article_id}:{reader}"
SEEN_BY_NETWORK = "board_web:seen:{article_id}:network:{network}"
NEW_BATCH = "board_web:views:new"  # The batch that is being filled.
FULL_BATCHES = "board_web:views:full"
TAKEN_BATCH = "board_web:views:batch"  # The batch that is being written to the database.
BATCH_VIEWERS = "board_web:views:viewers:{batch_id}"
POST_VIEWERS = "board_web:viewers:{article_id}"
VIEWED_POSTS = "board_web:viewed-posts"  # A sorted set of the POST_VIEWERS keys, with the post's time as the score.

# The console's snapshots. The number is the version of their format, because releases cannot read each other's.
SNAPSHOTS = "board_web:looks:2:kept"
SNAPSHOTS_WANTED = "board_web:looks:2:wanted"
SAMPLER_WORKING = "board_web:looks:2:working"
SAMPLER_WAKE_UP = "board_web:looks:2:bell"
GROUPS_MONITORED = "board_web:looks:2:monitored"

# The console's history of offsets. The number is the version of its format.
OFFSET_SAMPLES = "board_web:offsets:1:every-{seconds}"
OFFSET_MARKERS = "board_web:offsets:1:markers"
EVIDENCE = "board_web:offsets:1:evidence-3"
# Earlier releases stored their evidence here. These keys are only read, until their entries have expired.
EVIDENCE_OF_1_4 = "board_web:offsets:1:evidence-2"
EVIDENCE_OF_1_3 = "board_web:offsets:1:evidence"
