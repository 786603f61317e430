# A static pod for one control-plane node, with kubeadm's certificates. Save it as
# /etc/kubernetes/manifests/etcd.yaml. For several nodes, use the patches in kubeadm/ instead.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels: {component: etcd, tier: control-plane}
  annotations:
    # kubeadm finds a local etcd through this, and the data to reset through the volume's name.
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://127.0.0.1:2379
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  securityContext: {seccompProfile: {type: RuntimeDefault}}
  # A stopping member may need an hour to repair its files. A kill could lose their last copy.
  terminationGracePeriodSeconds: 3660
  containers:
    - name: etcd
      image: localhost/laconic:0.7.0
      command:
        - laconic
        - serve
        - --marker-file=/etc/kubernetes/pki/etcd/laconic-marker
        - --data-dir=/var/lib/etcd
        - --listen-client-urls=https://127.0.0.1:2379
        - --advertise-client-urls=https://127.0.0.1:2379
        - --listen-peer-urls=https://127.0.0.1:2380
        - --initial-advertise-peer-urls=https://127.0.0.1:2380
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --client-cert-auth=true
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --peer-client-cert-auth=true
      startupProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /livez}
        failureThreshold: 60
        terminationGracePeriodSeconds: 30
      livenessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /livez}
        timeoutSeconds: 15
        failureThreshold: 8
        # A member that hangs is still restarted soon.
        terminationGracePeriodSeconds: 30
      readinessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /readyz}
        timeoutSeconds: 15
      resources:
        requests: {cpu: 100m, memory: 100Mi}
      securityContext:
        allowPrivilegeEscalation: false
        # The directory may belong to the user etcd, as hardening guides ask.
        capabilities: {drop: [ALL], add: [DAC_OVERRIDE, FOWNER]}
        readOnlyRootFilesystem: true
      volumeMounts:
        - {name: etcd-data, mountPath: /var/lib/etcd}
        - {name: certificates, mountPath: /etc/kubernetes/pki/etcd}
  volumes:
    - name: etcd-data
      hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}
    - name: certificates
      hostPath: {path: /etc/kubernetes/pki/etcd, type: Directory}
