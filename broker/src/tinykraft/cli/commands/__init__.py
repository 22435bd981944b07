"""The subcommands of `tinykraft`, grouped by subject, and the parsers of options that several groups share."""
