#!/bin/sh
# Starts nginx. nginx does not read resolv.conf when it resolves a name at run time, so this script passes it on.
set -eu

name_servers=$(awk '$1 == "nameserver" && $2 !~ /%/ { printf "%s ", ($2 ~ /:/ ? "[" $2 "]" : $2) }' /etc/resolv.conf)
# nginx applies no search domains. In a pod, the first one is that of the pod's namespace.
domain=
if [ -n "${KUBERNETES_SERVICE_HOST:-}" ]; then
    domain=$(awk '$1 == "search" { print "." $2; exit }' /etc/resolv.conf)
fi

# The REST API's public port on the page's host. A page calls it only during an upgrade.
port=${ORCHESTRATOR_PORT:-8081}
case $port in
*[!0-9]* | 0* | ??????*) port=65536 ;;
esac
if [ "$port" -gt 65535 ]; then
    echo "ORCHESTRATOR_PORT must be a number from 1 to 65535, not '$ORCHESTRATOR_PORT'" >&2
    exit 1
fi
echo "map \$host \$orchestrator_port { default $port; }" >/tmp/port.conf
echo "{\"orchestratorPort\": $port}" >/tmp/config.json

cat >/tmp/orchestrator.conf <<END
resolver ${name_servers:-127.0.0.1} valid=2s ipv6=off;
set \$orchestrator orchestrator$domain:5000;
END
for proxy in $(echo "${TRUSTED_PROXIES:-}" | tr , ' '); do
    echo "set_real_ip_from $proxy;"
done >/tmp/proxies.conf
# Only Compose sets this variable. The subshell makes the script a child of init instead of nginx.
if [ -n "${PAGE_ADDRESS:-}" ]; then
    (announce.sh &)
fi
exec nginx -e /dev/stderr -g "daemon off;"
