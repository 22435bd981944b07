"""How many characters people may write, as the services article and comment have it."""

TITLE_MAX = 200
CONTENT_MAX = 65_536
COMMENT_MAX = 4096
