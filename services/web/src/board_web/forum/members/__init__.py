"""The member list, profiles, and the completion of mentions."""
