"""The names of the events about accounts, on user-topic. The web service stores the accounts and publishes these events.

- `user.updated` has the account's state after a decision of staff: whether it is staff, and whether it is suspended. A suspension
  ends at `suspended_until`, without another event.
- `user.deleted` has a higher version than every other event of the account, and no name. Consumers must forget the name.
- `user.decided` is an entry of the moderation log that changes no account: staff have dismissed members' reports. Its subject is
  the decision.
"""

SOURCE = "board/web"
USER = "user"
CREATED, UPDATED, DELETED = "user.created", "user.updated", "user.deleted"
DECISION, DECIDED = "decision", "user.decided"
