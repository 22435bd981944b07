#!/bin/bash
# Succeeds if a port of this container accepts connections: listens.sh PORT
exec 3<"/dev/tcp/127.0.0.1/$1"
