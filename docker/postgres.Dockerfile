# PostgreSQL 17 with pgvector, from Debian's packages. The postgres user is created first, with a fixed UID, because
# files on volumes and the Kubernetes manifests depend on that UID.
FROM debian:trixie-slim
COPY docker/omit-packages.sh /usr/local/bin/
# Only the JIT compiler needs LLVM. Without llvmjit.so, the server interprets every query.
RUN groupadd --system --gid 102 postgres \
    && useradd --system --uid 100 --gid 102 --home-dir /var/lib/postgresql --shell /bin/bash postgres \
    && apt-get update \
    && sh /usr/local/bin/omit-packages.sh libllvm19 \
    && apt-get install --yes --no-install-recommends postgresql-17 postgresql-17-pgvector \
    && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/17 /usr/lib/postgresql/17/lib/llvmjit.so /usr/lib/postgresql/17/lib/bitcode \
    && install --directory --owner=postgres --mode=0700 /data
COPY docker/postgres.sh /usr/local/bin/postgres.sh
# COPY keeps the host's file modes, which depend on its umask.
RUN chmod a+rx /usr/local/bin/postgres.sh
ENV PATH=/usr/lib/postgresql/17/bin:$PATH
USER postgres
VOLUME /data
STOPSIGNAL SIGINT
CMD ["postgres.sh"]
