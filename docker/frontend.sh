#!/bin/sh
# Starts nginx. nginx does not read resolv.conf when it resolves a name at run time, so this script passes it on.
set -eu

name_servers=$(awk '$1 == "nameserver" && $2 !~ /%/ { printf "%s ", ($2 ~ /:/ ? "[" $2 "]" : $2) }' /etc/resolv.conf)
# nginx applies no search domains. In a pod, the first one is that of the pod's namespace.
domain=
if [ -n "${KUBERNETES_SERVICE_HOST:-}" ]; then
    domain=$(awk '$1 == "search" { print "." $2; exit }' /etc/resolv.conf)
fi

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
