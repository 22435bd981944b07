"""How many characters people may write. The services article and comment enforce these limits, and web's forms check them too."""

TITLE_MAX = 200
CONTENT_MAX = 65_536
COMMENT_MAX = 4096
BOARD_DESCRIPTION_MAX = 300
OPTION_MAX = 100
OPTIONS_MIN, OPTIONS_MAX = 2, 20  # How many options a poll has.
