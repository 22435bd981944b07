"""The contract between the board's services: the types of their events, the topics, and the fields of a post and a comment.

Importing this package registers its event types with `servicekit.envelope`. From then on their data is validated whenever an
event is encoded or decoded.
"""

from board_events import catalog as catalog
