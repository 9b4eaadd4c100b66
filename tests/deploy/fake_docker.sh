#!/usr/bin/env bash
# What docker/rolling-upgrade.sh needs of Docker. A container is a file in $CONTAINERS that is named after its service,
# and holds "healthy", "restarting", "exited" or "partitioned". A new container gets the state $NEW_STATE.
cd "$CONTAINERS"
last=${!#}
case "$*" in
    "compose ps"* | "compose config --services") ls ;;
    "compose config") printf '%s:1\n' *_[123] ;;
    "compose up"*) echo "$NEW_STATE" >"$last" ;;
    "compose run"*deploy.next_node*)
        while [ "$1" != deploy.next_node ]; do shift; done
        shift
        exec "$PYTHON" -c "$NEXT_NODE" "$@" ;;
    ps*.service=*) echo "${last##*=}" ;;
    ps*status=exited*) grep -l exited -- * ;;
    ps*) grep -L exited -- * ;;
    inspect*Healthcheck*) printf 'CMD\nprobe\n' ;;
    inspect*) echo "$last" ;;
    exec*etcdctl*) grep -q healthy "$2" && [ "$(cat etcd_* | grep -c healthy)" -ge 2 ] ;;
    exec*) grep -qE 'healthy|partitioned' "$2" ;;
    stop*) echo exited >"$last" ;;
esac
