# Runs a worker with a real kubelet, without changing any setting of the host's kernel.
. /node/common.sh
number=$(hostname | tr -d w)

# Docker mounts /proc/sys and /sys read-only. Only this container's own network settings and cgroups become writable.
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
for directory in $(awk '$3 == "cgroup" {print $2}' /proc/mounts); do mount -o remount,bind,rw "$directory"; done
[ ! -w /proc/sys/kernel/panic ] && [ ! -w /proc/sys/vm/overcommit_memory ] || exit 1
# kubelet exits unless it finds these values, so plain files show them to it.
for setting in kernel/panic=10 kernel/panic_on_oops=1 vm/overcommit_memory=1; do
    file=/run/$(basename "${setting%=*}")
    echo "${setting#*=}" >"$file"
    mount --bind -o ro "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared /
ln -sf /dev/null /dev/kmsg
echo 1 >/proc/sys/net/ipv4/ip_forward
# The host runs the fake Stripe and the mail server, and has no route to the pods.
iptables --table nat --append POSTROUTING --destination 10.77.0.1 --jump MASQUERADE

mkdir -p /etc/cni/net.d
cat >/etc/cni/net.d/10.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
 "hairpinMode": true, "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.77.$number.0/24"}]]}}]}
END
supervise containerd --config /node/containerd.toml
until [ -S /run/containerd/containerd.sock ]; do sleep 0.5; done
supervise kubelet --config /node/kubelet.yaml --kubeconfig /keys/kubeconfig --node-ip "10.77.0.1$number"
supervise kube-proxy --config /node/kube-proxy.yaml
wait
