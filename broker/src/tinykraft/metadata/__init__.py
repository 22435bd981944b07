"""The cluster's metadata: the encoding of its records, the immutable image built from them, and its delivery to subscribers."""
