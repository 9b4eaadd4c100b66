#!/bin/sh
# Runs etcd as member $NODE_ID of $MEMBERS, or runs the given command: `etcd.sh etcdctl member list`.
#
# Connections require a certificate (TLS_DIR). etcd reloads its own certificate for each connection, but loads the
# trusted CAs only at startup.
set -eu
scheme=http
if [ "$MUTUAL_TLS" = on ]; then
    scheme=https
    export ETCD_CLIENT_CERT_AUTH=true ETCD_PEER_CLIENT_CERT_AUTH=true
    export ETCD_TRUSTED_CA_FILE="$TLS_DIR/ca.pem" ETCD_PEER_TRUSTED_CA_FILE="$TLS_DIR/ca.pem"
    export ETCD_CERT_FILE="$TLS_DIR/cert.pem" ETCD_PEER_CERT_FILE="$TLS_DIR/cert.pem"
    export ETCD_KEY_FILE="$TLS_DIR/key.pem" ETCD_PEER_KEY_FILE="$TLS_DIR/key.pem"
    export ETCDCTL_CACERT="$TLS_DIR/ca.pem" ETCDCTL_CERT="$TLS_DIR/cert.pem" ETCDCTL_KEY="$TLS_DIR/key.pem"
fi
cluster=
endpoints=
for name in $MEMBERS; do
    cluster="$cluster${cluster:+,}$name=$scheme://$name:2380"
    endpoints="$endpoints${endpoints:+,}$scheme://$name:2379"
done
export ETCDCTL_ENDPOINTS="$endpoints"
if [ $# -gt 0 ]; then
    exec "$@"
fi
export ETCD_NAME="$NODE_ID" ETCD_INITIAL_CLUSTER="$cluster"
export ETCD_LISTEN_CLIENT_URLS="$scheme://0.0.0.0:2379" ETCD_ADVERTISE_CLIENT_URLS="$scheme://$NODE_ID:2379"
export ETCD_LISTEN_PEER_URLS="$scheme://0.0.0.0:2380" ETCD_INITIAL_ADVERTISE_PEER_URLS="$scheme://$NODE_ID:2380"
# Join the existing cluster if an operator has added this member, which is then listed as "unstarted". A member that has
# run before and lost its data is different: etcd refuses to start it until it is removed and added again.
if [ ! -d "$ETCD_DATA_DIR/member/wal" ] &&
    timeout 3 etcdctl member list 2>/dev/null | grep -q ", unstarted, , $scheme://$NODE_ID:2380,"; then
    export ETCD_INITIAL_CLUSTER_STATE=existing
fi
exec etcd
