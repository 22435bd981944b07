apiVersion: v2
name: board
description: A message board of Django services that talk through Kafka, with its brokers, PostgreSQL and Valkey
type: application
version: 1.4.0
appVersion: 1.4.0
