# Laconic gets a folder of its own, so that etcd's data stays as it is.
spec:
  volumes:
    - name: etcd-data
      hostPath: {path: /var/lib/laconic, type: DirectoryOrCreate}
