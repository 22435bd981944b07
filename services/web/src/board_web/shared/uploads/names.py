"""The name patterns of the files that the board stores. Any other object in a bucket is never listed, copied or deleted."""

import re

# Each directory, with the pattern of the names below it. A new kind of file needs an entry here.
PATTERNS = {
    "pictures": re.compile(r"\d+/[0-9a-f]{24}(-\d+x\d+[\w.]+|\.[a-z]{3,4})"),  # owner/id-WxH.extension, or owner/id.extension
    "exports": re.compile(r"[0-9a-f]{32}\w*\.json"),  # A user's download of their own data.
}
# Exports are not backed up: they hold personal data, which could not be erased from a backup after its deletion.
BACKED_UP = tuple(directory for directory in PATTERNS if directory != "exports")


def is_ours(name: str) -> bool:
    directory, _, rest = name.partition("/")
    return directory in PATTERNS and PATTERNS[directory].fullmatch(rest) is not None
