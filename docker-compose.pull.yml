# Part of docker-compose.yml: whether the brokers' image may be pulled. Ours never is; one that BROKER_IMAGE names is when it is missing.
# A file of its own, because Compose can choose between two values by a variable only through `extends`.
services:
  broker:
    pull_policy: never
  broker-from-a-registry:
    pull_policy: missing
