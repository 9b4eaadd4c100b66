# A machine of the test cluster. Kubernetes' own programs are mounted into it (tests/faults/machines/cluster.py).
FROM debian:trixie-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends \
        catatonit conntrack containerd containernetworking-plugins etcd-server iproute2 iptables mount procps runc \
    && rm -rf /var/lib/apt/lists/*
