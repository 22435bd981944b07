# The images of docker-compose.yml and of the Helm chart: the broker, Valkey, and one for every service, where MEMBER is its
# directory in services/.
FROM python:3.13-slim AS runtime
ENV MALLOC_ARENA_MAX=2 MALLOC_MMAP_THRESHOLD_=1048576 MALLOC_TRIM_THRESHOLD_=2097152 \
    PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 \
    PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 \
    VIRTUAL_ENV=/opt/venv PATH=/opt/venv/bin:$PATH
WORKDIR /app
# The base image has no bytecode of the standard library, so every process would compile what it imports.
RUN python3 -m compileall -q -j 0 -x '/(test|idlelib|tkinter|turtledemo|site-packages)/' "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
RUN useradd --uid 1000 --no-create-home board

# The stages that install with uv (ADR 0179). Images copy /opt/venv from them, once uv is removed from it.
FROM runtime AS base
ENV PYTHONDONTWRITEBYTECODE=""
COPY LICENSE constraints.txt ./
COPY tools/pinned_uv.py tools/
# pdm-backend builds the members; pinned as all else.
RUN python3 -m venv --without-pip /opt/venv
RUN python3 tools/pinned_uv.py pip install --quiet -c constraints.txt pdm-backend pip

# The official base image has Python's headers. One with Debian's own Python needs a package for them.
FROM runtime AS compiler
RUN headers=$(python3 -c 'import sysconfig; print(sysconfig.get_path("include"))') && packages='gcc libc6-dev' && \
    if [ ! -f "$headers/Python.h" ]; then packages="$packages libpython3-dev"; fi && \
    apt-get update -qq && apt-get install -y -qq --no-install-recommends $packages >/dev/null

# The broker's loop over records is compiled once for all images, and again only when its files or a pin change (ADR 0162).
FROM compiler AS record-loop
COPY --from=base /opt/venv /opt/venv
COPY constraints.txt ./
COPY tools/pinned_uv.py tools/
RUN python3 tools/pinned_uv.py pip install --quiet -c constraints.txt cython
COPY libs/wire/compile_walk.py libs/wire/
COPY broker/src/tinykraft/log/record_walk.py broker/src/tinykraft/log/record_walk.pxd broker/src/tinykraft/log/
RUN TINYKRAFT_COMPILED=1 python3 libs/wire/compile_walk.py --into "/compiled$(echo /opt/venv/lib/python3*/site-packages)"

FROM base AS broker-build
COPY libs/wire libs/wire
COPY broker broker
RUN python3 tools/pinned_uv.py pip install --quiet -c constraints.txt --no-build-isolation './broker[oauth,tls]' && \
    pip uninstall --quiet --yes pdm-backend pip && rm -r /opt/venv/uv && python3 -m compileall -q -j 0 /opt/venv/lib
COPY --from=record-loop /compiled/opt/venv /opt/venv
RUN python3 -c 'from tinykraft.log.walk_loader import FORM, IS_COMPILED; assert IS_COMPILED, FORM'

# Only docker-compose.yml runs these.
FROM runtime AS scripts
COPY deploy/compose/scripts /opt/board/scripts
COPY cli/src/board_cli/running/processes/container_parent.py /opt/board/
RUN sed -i 's/\r$//' /opt/board/scripts/* && chmod -R 755 /opt/board

# It has the scripts of apache/kafka and confluentinc/cp-kafka that Testcontainers calls and edits (ADR 0105).
FROM runtime AS broker
COPY broker/docker /etc/kafka/docker
# A checkout on Windows has other file modes, and keeps its CRLF if it is older than .gitattributes.
# Debian's sh would drop variables with names like ..._SCRAM-SHA-512_...
RUN cd /etc/kafka/docker && sed -i 's/\r$//' * && chmod 755 .. . * && ln -sf bash /bin/sh && \
    install -d -o board /app /drill-key /var/lib/kafka/data /etc/kafka/secrets /etc/confluent/docker && mkdir -p /opt/kafka/bin && \
    chown board configure && mv configure /etc/confluent/docker && ln -s "$PWD/run" "$PWD/launch" /etc/confluent/docker && \
    touch /etc/confluent/docker/bash-config /etc/kafka/kafka.properties && \
    ln -s /opt/venv/bin/tinykraft /usr/bin && ln -s "$PWD/tool" /usr/bin/zookeeper-server-start && \
    for name in acls broker-api-versions configs console-consumer console-producer console-share-consumer consumer-groups \
        delete-records features get-offsets groups leader-election log-dirs metadata-quorum producer-perf-test reassign-partitions \
        server-start share-groups storage topics transactions; \
    do ln -s "$PWD/tool" "/usr/bin/kafka-$name" && ln -s "$PWD/tool" "/opt/kafka/bin/kafka-$name.sh"; done
COPY --from=broker-build /opt/venv /opt/venv
COPY --from=scripts /opt/board /opt/board
# Data lives where the apache/kafka image keeps it, and belongs to the same user id: either can open it. Mount a volume there.
ENV KAFKA_LOG_DIRS=/var/lib/kafka/data
# A published port arrives at the container's own address, although the broker advertises localhost.
ENV TINYKRAFT_ALL_INTERFACES=1
EXPOSE 9092
USER board
ENTRYPOINT ["/etc/kafka/docker/entrypoint"]
CMD ["/etc/kafka/docker/run"]

# Brokers and Valkey depend on this container, so its image has nothing of services/.
FROM broker AS secrets
USER root
RUN install -d -o board /keys/private /brokers/broker-1
COPY cli/src/board_cli /app/board_cli

# The whole board as one wheel, and the list of what it needs from others, with all extras.
FROM base AS wheel
COPY README.md pdm_build.py pyproject.toml ./
COPY libs libs
COPY broker broker
COPY cli cli
COPY services services
RUN pip wheel --quiet --no-build-isolation --no-deps --wheel-dir /wheel . && python3 -m zipfile --extract /wheel/*.whl /unpacked && \
    sed -n 's/; extra == .*//; s/^Requires-Dist: //p' /unpacked/*.dist-info/METADATA >/requirements.txt

# Installed once for all services, and again only when that list or a pin changes.
FROM base AS dependencies-build
COPY --from=wheel /requirements.txt ./
RUN python3 tools/pinned_uv.py pip install --quiet -c constraints.txt -r requirements.txt && rm -r /opt/venv/uv
# A container cannot keep bytecode, so all is compiled here but the large parts that no service imports. Like pip, this ignores
# the files that are no valid Python.
RUN python3 -m compileall -qq -j 0 -x '/(pip|pdm|prompt_toolkit|django/contrib/gis|tests)/' /opt/venv/lib || true

FROM runtime AS dependencies
COPY LICENSE constraints.txt ./
COPY --from=dependencies-build /opt/venv /opt/venv

# The official image, unchanged. It gets the name board/valkey, on which override files and the chart's values rely (ADR 0186).
FROM valkey/valkey:9.1 AS valkey

FROM dependencies AS code
COPY --from=wheel /wheel /wheel
# A new volume takes over whom these directories belong to.
RUN pip install --quiet --no-index --no-deps /wheel/*.whl && \
    install -d -o board /keys/public /keys/private /data /data/ledger /drill-key /brokers/broker-1 /brokers/broker-4
COPY --from=record-loop /compiled/opt/venv /opt/venv
RUN python3 -c 'from tinykraft.log.walk_loader import FORM, IS_COMPILED; assert IS_COMPILED, FORM'
COPY --from=scripts /opt/board /opt/board

# The containers `acls` and `topics` run this image.
FROM code AS topics
USER board

FROM code AS service
# Packages that only development needs; docker-compose.dev.yml names them.
ARG TOOLS=""
RUN [ -z "$TOOLS" ] || pip install --quiet -c constraints.txt $TOOLS
ARG MEMBER
WORKDIR /app/services/${MEMBER}
COPY --chown=board services/${MEMBER}/manage.py ./
USER board
ENTRYPOINT ["python3", "manage.py"]
CMD ["web", "--host", "0.0.0.0", "--port", "8000"]
