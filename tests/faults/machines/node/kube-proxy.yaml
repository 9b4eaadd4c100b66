apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clientConnection: {kubeconfig: /keys/kubeconfig}
mode: iptables
oomScoreAdj: 0
clusterCIDR: 10.77.0.0/22
# Zero leaves the host's conntrack settings as they are.
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
