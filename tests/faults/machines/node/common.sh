# Machines have the addresses 10.77.0.10 to 13, pods 10.77.1-3.0/24 and Services 10.77.96.0/24. All of them lie inside
# the cluster's internal Docker network, so no packet leaves it.
set -eu
# Docker's resolver would forward queries even from an internal network.
echo "nameserver 10.77.0.10" >/etc/resolv.conf
ip route del default 2>/dev/null || true
for worker in 1 2 3; do
    [ "$(hostname)" = "w$worker" ] || ip route replace "10.77.$worker.0/24" via "10.77.0.1$worker"
done

# Runs a program in the background, and restarts it when it exits.
supervise() {
    (while :; do "$@" >>"/var/log/$1.log" 2>&1 || true; sleep 2; done) &
}
