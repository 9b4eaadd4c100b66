apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: false}, webhook: {enabled: false}, x509: {clientCAFile: /keys/ca.crt}}
authorization: {mode: AlwaysAllow}
tlsCertFile: /keys/all.crt
tlsPrivateKeyFile: /keys/all.key
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: 20000
clusterDNS: [10.77.0.10]
clusterDomain: cluster.local
resolvConf: ""
# The machines share the host's disk, and could not pull an image again.
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%"}
localStorageCapacityIsolation: false
