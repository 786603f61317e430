# Three members with TLS. They need a Secret `laconic-tls` with ca.crt, tls.crt and tls.key. The
# certificate must name *.laconic.NAMESPACE.svc, and be valid for servers and clients.
# Clients use https://laconic-N.laconic.NAMESPACE.svc:2379. Changing `replicas` adds no members.
apiVersion: v1
kind: Service
metadata: {name: laconic}
spec:
  clusterIP: None
  # The members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app: laconic}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: laconic}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: laconic}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: laconic}
spec:
  serviceName: laconic
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: laconic}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 8Gi}}
  template:
    metadata:
      labels: {app: laconic}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app: laconic}}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # A stopping member may need an hour to repair its files. A kill could lose their last copy.
      terminationGracePeriodSeconds: 3660
      containers:
        - name: laconic
          image: localhost/laconic:0.7.0
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: DOMAIN, value: laconic.$(NAMESPACE).svc}
          command:
            - laconic
            - serve
            - --name=$(POD)
            - --data-dir=/var/lib/laconic/data
            - --listen-client-urls=https://0.0.0.0:2379
            - --listen-peer-urls=https://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls=https://$(POD).$(DOMAIN):2379
            - --initial-advertise-peer-urls=https://$(POD).$(DOMAIN):2380
            - "--initial-cluster=laconic-0=https://laconic-0.$(DOMAIN):2380,\
              laconic-1=https://laconic-1.$(DOMAIN):2380,\
              laconic-2=https://laconic-2.$(DOMAIN):2380"
            - --cert-file=/etc/laconic/tls.crt
            - --key-file=/etc/laconic/tls.key
            - --trusted-ca-file=/etc/laconic/ca.crt
            - --client-cert-auth=true
            - --peer-cert-file=/etc/laconic/tls.crt
            - --peer-key-file=/etc/laconic/tls.key
            - --peer-trusted-ca-file=/etc/laconic/ca.crt
            - --peer-client-cert-auth=true
          startupProbe:
            httpGet: {port: 2381, path: /livez}
            failureThreshold: 60
            terminationGracePeriodSeconds: 30
          livenessProbe:
            httpGet: {port: 2381, path: /livez}
            timeoutSeconds: 15
            failureThreshold: 8
            # A member that hangs is still restarted soon.
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: {port: 2381, path: /readyz}
            timeoutSeconds: 15
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: data, mountPath: /var/lib/laconic}
            - {name: tls, mountPath: /etc/laconic, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: laconic-tls, defaultMode: 0440}
