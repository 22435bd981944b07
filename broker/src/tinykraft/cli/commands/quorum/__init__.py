"""The commands for the metadata quorum and the cluster's feature levels: `metadata-quorum` and `features`."""
