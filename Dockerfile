# Images of one file: `hyperbytedb` (the default), `drop-in` (the same, but it starts as root, as InfluxDB's images do),
# `slim` (without SQL or a shell), `replicator`, and `s3`, a service to try buckets with.
#
#   docker build .                                compiles inside, and needs nothing but Docker
#   docker build --build-arg PGO=1 .              the same with profile-guided optimization, as for a release
#   docker build --build-arg BINARIES=prebuilt .  takes what `make dist` made
ARG BASE_IMAGE=debian:bookworm-slim
ARG BUILD_IMAGE=rust:1.100-bookworm
ARG NODE_IMAGE=node:26-bookworm-slim
# Where the programs come from: `compiled` or `prebuilt`.
ARG BINARIES=compiled

FROM ${NODE_IMAGE} AS node

# Rust, and Node.js for the console. A release builds its packages in this stage too.
FROM ${BUILD_IMAGE} AS toolchain
COPY --from=node /usr/local/bin/node /usr/local/bin/
COPY --from=node /usr/local/lib/node_modules/npm /usr/local/lib/node_modules/npm
RUN ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm

FROM toolchain AS compiled
ARG PGO=0
ARG SKIP_DISK_CHECK
ARG HYPERBYTEDB_COMMIT
ENV HYPERBYTEDB_CACHE=/var/cache/hyperbytedb
WORKDIR /src
COPY . .
# Cargo goes by the times of files, and the cache may hold a later build of other sources, so these are made newer.
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/var/cache/hyperbytedb,sharing=locked \
    --mount=type=cache,target=/src/target,sharing=locked \
    find . \( -path ./target -o -path ./dist \) -prune -o -type f -exec touch {} + \
    && rm -f target/counts/*.profdata \
    && scripts/setup dist && scripts/dist

FROM scratch AS prebuilt
COPY dist/ /src/dist/

FROM ${BINARIES} AS binaries

FROM ${BUILD_IMAGE} AS s3-compiled
RUN cargo install --locked --features binary --root /src/dist/s3 s3s-fs@0.14.1

FROM scratch AS s3-prebuilt
COPY dist/s3/ /src/dist/s3/

FROM s3-${BINARIES} AS s3-binaries

# The programs' messages cite its pages.
FROM ${BASE_IMAGE} AS manual
RUN --mount=type=bind,target=/src /src/scripts/manual /manual

FROM ${BASE_IMAGE} AS runtime
# A base that has certificates needs no network here.
RUN test -e /etc/ssl/certs/ca-certificates.crt \
    || (apt-get update && apt-get install -y --no-install-recommends ca-certificates \
        && rm -rf /var/lib/apt/lists/*)
# The user has the number and, as a second name, the name that it has in InfluxDB's images, and the volume path of
# 1.x leads to ours. That of 2.x is a directory, so that the node can tell when it is mounted.
# Named volumes take the owner of these directories.
RUN for name in hyperbytedb influxdb; do \
        groupadd --non-unique --gid 1500 $name \
        && useradd --non-unique --uid 1500 --gid 1500 --home-dir /var/lib/hyperbytedb --shell /usr/sbin/nologin $name \
        || exit; \
    done \
    && install -d -o 1500 -g 1500 /var/lib/hyperbytedb /var/lib/hyperbytedb-replicator \
        /var/lib/hyperbytedb-tls /run/hyperbytedb /var/lib/influxdb2 \
    && ln -s hyperbytedb /var/lib/influxdb
WORKDIR /var/lib/hyperbytedb
# By its number: Kubernetes refuses a name under runAsNonRoot.
USER 1500:1500
STOPSIGNAL SIGTERM
LABEL org.opencontainers.image.title="HyperbyteDB" \
      org.opencontainers.image.description="A time-series database that replaces InfluxDB 1.x and 2.x, and answers InfluxQL, Flux and SQL" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV HYPERBYTEDB__CLUSTER__SOCKET_DIR=/run/hyperbytedb \
    HYPERBYTEDB__CLUSTER__REPLICATOR_DIR=/var/lib/hyperbytedb-replicator

FROM runtime AS replicator
COPY --from=binaries /src/dist/hyperbytedb-replicator /usr/bin/
# Prebuilt programs may need a newer C library than the base has. The build must fail then, not the container.
RUN hyperbytedb-replicator --version
EXPOSE 8087
ENTRYPOINT ["hyperbytedb-replicator"]
CMD ["--config", "/etc/hyperbytedb/node.toml"]

FROM runtime AS s3
COPY --from=s3-binaries /src/dist/s3/bin/s3s-fs /usr/bin/
EXPOSE 8014
# A bucket is a directory.
ENTRYPOINT ["/bin/sh", "-euc", "mkdir -p \"$S3_BUCKET\"; exec s3s-fs --host 0.0.0.0 --port 8014 \
    --access-key \"$S3_ACCESS_KEY_ID\" --secret-key \"$S3_SECRET_ACCESS_KEY\" ."]

# The node and the few files of the base that it needs. All of Debian would take more than half of the 150 MB that this
# image may have. The records of the packages are kept for their licences and for vulnerability scanners.
FROM runtime AS slim-files
USER root
COPY --from=binaries /src/dist/hyperbytedb /slim/usr/bin/
RUN /slim/usr/bin/hyperbytedb version \
    && cp --parents --dereference $(ldd /slim/usr/bin/hyperbytedb | grep -o '/[^ ]*') \
        /etc/passwd /etc/group /etc/nsswitch.conf /etc/os-release /etc/debian_version \
        /etc/ssl/certs/ca-certificates.crt /slim \
    && install -d -m 1777 /slim/tmp \
    && install -d /slim/run /slim/var/lib/dpkg/status.d \
    && install -d -o 1500 -g 1500 /slim/var/lib/hyperbytedb /slim/var/lib/hyperbytedb-replicator \
        /slim/var/lib/hyperbytedb-tls /slim/run/hyperbytedb /slim/var/lib/influxdb2 /slim/etc/influxdb2 \
    && ln -s hyperbytedb /slim/var/lib/influxdb \
    && for package in ca-certificates libc6 libgcc-s1 libstdc++6; do \
        dpkg-query --status $package >/slim/var/lib/dpkg/status.d/$package || exit; \
        licence=/usr/share/doc/$package/copyright; \
        [ ! -e $licence ] || install -D -m 644 $licence /slim$licence || exit; \
    done

# A stage inherits from one base only, so this repeats the settings of `runtime` and `full`. A test compares them.
FROM scratch AS slim
COPY --from=slim-files /slim/ /
WORKDIR /var/lib/hyperbytedb
USER 1500:1500
STOPSIGNAL SIGTERM
LABEL org.opencontainers.image.title="HyperbyteDB" \
      org.opencontainers.image.description="A time-series database that replaces InfluxDB 1.x and 2.x, and answers InfluxQL, Flux and SQL" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV HYPERBYTEDB__CLUSTER__SOCKET_DIR=/run/hyperbytedb \
    HYPERBYTEDB__CLUSTER__REPLICATOR_DIR=/var/lib/hyperbytedb-replicator \
    HYPERBYTEDB__SERVER__BIND_ADDRESS=0.0.0.0 \
    HYPERBYTEDB_IN_IMAGE=true \
    INFLUX_CONFIGS_PATH=/etc/influxdb2/influx-configs \
    INFLUXDB_CONFIG_PATH=/etc/influxdb/influxdb.conf \
    INFLUXDB_DATA_DIR=/var/lib/hyperbytedb/files \
    INFLUXDB_DATA_WAL_DIR=/var/lib/hyperbytedb/wal \
    INFLUXDB_META_DIR=/var/lib/hyperbytedb/meta
EXPOSE 8086 8089/udp 2003 25826/udp
HEALTHCHECK --interval=10s --timeout=5s --start-period=600s --retries=3 \
    CMD ["hyperbytedb", "health"]
ENTRYPOINT ["hyperbytedb"]
CMD ["serve"]

FROM runtime AS full
USER root
# Health checks and init scripts written for InfluxDB's image call these.
RUN (command -v curl && command -v wget) \
    || (apt-get update && apt-get install -y --no-install-recommends curl wget && rm -rf /var/lib/apt/lists/*)
# In a layer of its own: an upgrade moves the programs, not half a gigabyte.
COPY --from=binaries /src/dist/libchdb.so /usr/lib/hyperbytedb/
COPY --from=binaries /src/dist/hyperbytedb /src/dist/hyperbytedb-engine /usr/lib/hyperbytedb/
COPY --from=manual /manual /usr/share/doc/hyperbytedb
COPY scripts/docker-entrypoint /entrypoint.sh
COPY scripts/init-influxdb /init-influxdb.sh
# InfluxDB 1.8 runs as root, so its users expect to write to the usual places for backups and logs, and to named volumes
# there. Some commands name its default configuration file without mounting one.
RUN for name in hyperbytedb influx influxd; do ln -s /usr/lib/hyperbytedb/hyperbytedb /usr/bin/$name || exit; done \
    && hyperbytedb version \
    && chmod 755 /entrypoint.sh /init-influxdb.sh \
    && install -D -m 644 /dev/null /etc/influxdb/influxdb.conf \
    && install -d -o 1500 -g 1500 /backup /backups /var/log/influxdb /etc/influxdb2
USER 1500:1500
# InfluxDB's names of these directories: who has set them for its image moves ours with them, and our own
# names win over both.
ENV HYPERBYTEDB__SERVER__BIND_ADDRESS=0.0.0.0 \
    HYPERBYTEDB_IN_IMAGE=true \
    INFLUX_CONFIGS_PATH=/etc/influxdb2/influx-configs \
    INFLUXDB_CONFIG_PATH=/etc/influxdb/influxdb.conf \
    INFLUXDB_DATA_DIR=/var/lib/hyperbytedb/files \
    INFLUXDB_DATA_WAL_DIR=/var/lib/hyperbytedb/wal \
    INFLUXDB_META_DIR=/var/lib/hyperbytedb/meta
EXPOSE 8086 8089/udp 2003 25826/udp
# A node that replays a long log is not ill.
HEALTHCHECK --interval=10s --timeout=5s --start-period=600s --retries=3 \
    CMD ["hyperbytedb", "health"]
ENTRYPOINT ["/entrypoint.sh"]
CMD ["serve"]

# `docker exec` and entry points are root in `/`, as in InfluxDB's images. The node gives up root before it serves.
FROM full AS drop-in
USER 0:0
WORKDIR /
# `tar` and `docker cp` would save only a link. Compose hands an anonymous volume of InfluxDB's on only if this image
# declares its path too. The node must still reach a volume on /root/.influxdbv2 when it has given up root.
RUN rm /var/lib/influxdb && install -d -o 1500 -g 1500 /var/lib/influxdb && chmod 711 /root
VOLUME ["/var/lib/influxdb", "/var/lib/influxdb2", "/etc/influxdb2"]
# Like InfluxDB 1.x, it serves other machines without credentials unless its settings require them.
ENV HYPERBYTEDB_GIVE_UP_ROOT=true \
    HYPERBYTEDB_REPLACES_INFLUXDB=true

# Docker builds the last stage by default.
FROM full AS hyperbytedb
