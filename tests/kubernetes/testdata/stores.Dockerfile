# Apache Kafka and MinIO, of the same files that the other suites run.
FROM python:3.13-slim
RUN apt-get update -qq && apt-get install -y -qq --no-install-recommends default-jre-headless
COPY libs /libs
COPY minio /usr/local/bin/
ENV CLASSPATH=/libs/*
