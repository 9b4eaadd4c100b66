# Runs what a cloud provider would run: the control plane, DNS and the load balancer. This machine never fails.
. /node/common.sh
supervise etcd --data-dir /var/log/etcd-data --unsafe-no-fsync --log-level warn \
    --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
supervise kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.77.0.10 \
    --service-cluster-ip-range 10.77.96.0/24 --authorization-mode RBAC --client-ca-file /keys/ca.crt \
    --tls-cert-file /keys/all.crt --tls-private-key-file /keys/all.key --service-account-issuer test \
    --service-account-key-file /keys/all.crt --service-account-signing-key-file /keys/all.key \
    --kubelet-client-certificate /keys/all.crt --kubelet-client-key /keys/all.key \
    --kubelet-preferred-address-types InternalIP
until kubectl --kubeconfig /keys/kubeconfig get --raw /readyz >/dev/null 2>&1; do sleep 1; done
supervise kube-controller-manager --kubeconfig /keys/kubeconfig --leader-elect=false --secure-port 0 \
    --service-account-private-key-file /keys/all.key --root-ca-file /keys/ca.crt
supervise kube-scheduler --kubeconfig /keys/kubeconfig --leader-elect=false --secure-port 0
supervise coredns -conf /node/Corefile
export KUBECONFIG=/keys/kubeconfig
supervise traefik --configFile /keys/traefik.yaml
wait
