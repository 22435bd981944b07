# For your own Compose files to extend: whether the brokers' image may be pulled. The file of release 1.0.0 does so.
# Ours never is; one that BROKER_IMAGE names is when it is missing.
services:
  broker:
    pull_policy: never
  broker-from-a-registry:
    pull_policy: missing
