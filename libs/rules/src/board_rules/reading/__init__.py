"""Who may read the site and its boards (ADR 0099). `policy` has the rule, and `routes` applies it to requests."""
