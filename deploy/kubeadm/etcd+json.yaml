# This makes kubeadm write a static pod that runs Laconic. The data stays in etcd's directory, which
# `kubeadm reset` empties. To keep an existing cluster, move it first (docs/guides/move.md).
- {op: replace, path: /spec/containers/0/image, value: "localhost/laconic:0.7.0"}
- {op: replace, path: /spec/containers/0/command/0, value: laconic}
- {op: add, path: /spec/containers/0/command/1, value: serve}
# With this, a start without the data's disk founds no empty store. `kubeadm reset` deletes the file.
- op: add
  path: /spec/containers/0/command/2
  value: --marker-file=/etc/kubernetes/pki/etcd/laconic-marker
# A stopping member may need an hour to repair its files. A kill could lose their last copy.
- {op: add, path: /spec/terminationGracePeriodSeconds, value: 3660}
# A member that hangs is still restarted soon.
- {op: add, path: /spec/containers/0/livenessProbe/terminationGracePeriodSeconds, value: 30}
- {op: add, path: /spec/containers/0/startupProbe/terminationGracePeriodSeconds, value: 30}
