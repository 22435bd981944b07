"""The membership of share groups (KIP-932). A partition may have several members, so none waits for another to revoke it."""
