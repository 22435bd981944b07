"""The member list, profiles, the pages for blocking a member, and the completion of mentions."""
