#!/bin/bash
# Runs one of Kafka's command line tools. It logs in as the administrator, unless the arguments name a properties file.
set -e
PATH=/opt/kafka/bin:$PATH

for word in "$@"; do
    case $word in
        --command-config* | --producer.config* | --consumer.config*) exec "$@" ;;
    esac
done

# The option goes beside the brokers' address, because some tools take it only before their subcommand.
words=()
for word in "$@"; do
    if [[ $word == --bootstrap-* ]]; then
        words+=(--command-config /secrets/client.properties)
    fi
    words+=("$word")
done
exec "${words[@]}"
