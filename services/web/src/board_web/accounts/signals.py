"""Django signals about accounts that other packages send and receive."""

from django.dispatch import Signal

# Carries `user`, who has proved that `user.email` is theirs. It is sent in the transaction that stores this, and may repeat.
address_confirmed = Signal()
# Both signals carry `user`. `applied` follows a sign-up that needs approval. `approved` is sent in the approval's transaction.
applied = Signal()
approved = Signal()
