# etcd as Debian packages it, for docker/etcd.yaml.
FROM debian:trixie-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends etcd-client etcd-server \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 10001 bookstore \
    && install --directory --owner=bookstore /data
COPY etcd.sh /usr/local/bin/
# COPY keeps the host's file modes, which depend on its umask.
RUN chmod a+rx /usr/local/bin/etcd.sh
USER bookstore
VOLUME /data
ENV ETCD_DATA_DIR=/data/etcd ETCD_LOG_LEVEL=warn ETCD_LISTEN_METRICS_URLS=http://127.0.0.1:2381 \
    ETCD_AUTO_COMPACTION_MODE=revision ETCD_AUTO_COMPACTION_RETENTION=1000
CMD ["etcd.sh"]
