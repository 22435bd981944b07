"""The contract between the board's services: the types of their events, the topics, and the fields of a post and a comment.

Importing this package declares its event types to `servicekit.envelope`. From then on their data is validated whenever an
event is encoded or decoded.
"""

from board_events import catalog as catalog
