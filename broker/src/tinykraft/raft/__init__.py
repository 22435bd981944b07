"""The metadata quorum (KRaft): the Raft protocol that replicates the cluster's metadata log. Start reading at `core`."""
