# Fault injection for tests: degrades another container's network or fills its disk.
FROM debian:trixie-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends iproute2 nftables \
    && rm -rf /var/lib/apt/lists/*
COPY docker/bad-network.sh /usr/local/bin/bad-network.sh
CMD ["sleep", "infinity"]
