#!/bin/sh
# Makes a container's network slow and lossy: bad-network.sh begin | lost | end
#
# Run it in the container's network namespace. Outgoing packets queue for up to 200 ms and are then dropped (tc-tbf).
# One in ten incoming packets is dropped (nftables); "lost" prints the count. tc-netem is not used because many kernels
# lack it.
set -eu
interfaces=$(ip -brief link | sed -n 's/^\(eth[0-9]*\).*/\1/p')
case $1 in
begin)
    for interface in $interfaces; do
        tc qdisc replace dev "$interface" root tbf rate 1mbit burst 3000 latency 200ms
    done
    nft 'add table inet bad_network; add chain inet bad_network input { type filter hook input priority 0; }'
    nft 'add rule inet bad_network input iifname "eth*" numgen random mod 10 == 0 counter drop'
    ;;
lost)
    nft list chain inet bad_network input | sed -n 's/.*counter packets \([0-9]*\) .*/\1/p'
    ;;
end)
    for interface in $interfaces; do
        tc qdisc del dev "$interface" root 2>/dev/null || true
    done
    nft 'add table inet bad_network; delete table inet bad_network'
    ;;
esac
