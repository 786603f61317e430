# With the file beside it, this makes kubeadm write a static pod that runs Laconic.
- {op: replace, path: /spec/containers/0/image, value: "localhost/laconic:0.1.0"}
- {op: replace, path: /spec/containers/0/command/0, value: laconic}
- {op: add, path: /spec/containers/0/command/1, value: serve}
