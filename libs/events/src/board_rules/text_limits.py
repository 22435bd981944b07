"""How many characters people may write. The services article and comment enforce these limits, and web's forms check them too."""

TITLE_MAX = 200
CONTENT_MAX = 65_536
COMMENT_MAX = 4096
BOARD_DESCRIPTION_MAX = 300
