# shellcheck shell=bash
# Makes m1 a node with containerd, kubelet, kubeadm and our image. It needs no registry.

kubernetes=$tools/kubernetes/bin
version=$("$kubernetes/kubeadm" version -o short)
our_image=$(sed -n 's/^ *image: //p' deploy/kubeadm-pod.yaml)

image_of() {
    "$kubernetes/kubeadm" config images list --kubernetes-version "$version" 2>/dev/null |
        grep "/$1:"
}

import_image() { send m1 'ctr -n k8s.io images import - >/dev/null'; }

# `load PART PROGRAM [COMMAND]` gives m1 an image for that part, with only a program and
# glibc. The command is JSON.
load() {
    mkdir -p image/root/{usr/local/bin,tmp}
    cp -L "$2" image/root/usr/local/bin
    # ldd cannot read the programs of Kubernetes, so the libraries are listed here.
    cp -L --parents /lib64/ld-linux-x86-64.so.2 \
        /lib/x86_64-linux-gnu/lib{c.so.6,dl.so.2,pthread.so.0,resolv.so.2} image/root
    tar -C image/root -cf image/layer.tar .
    cat >image/config.json <<END
{"architecture": "amd64", "os": "linux",
 "config": {"Env": ["PATH=/usr/local/bin"], "Cmd": ${3:-null}},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <image/layer.tar | cut -c -64)"]}}
END
    cat >image/manifest.json <<END
[{"Config": "config.json", "RepoTags": ["$(image_of "$1")"], "Layers": ["layer.tar"]}]
END
    tar -C image -c manifest.json config.json layer.tar | import_image
    rm -r image
}

write() { ssh m1 -- install -D -m 644 /dev/stdin "$@"; }

configure_node() {
    write /etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$(image_of pause)"
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = {SystemdCgroup = true}
END
    write /etc/systemd/system/kubelet.service <<'END'
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
EnvironmentFile=-/etc/default/kubelet
ExecStart=/usr/local/bin/kubelet --config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS $MORE
CPUWeight=20
Restart=always
RestartSec=5
END
    write /var/lib/kubelet/config.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: systemd
enableServer: false
staticPodPath: /etc/kubernetes/manifests
authentication: {webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
END
    write kubeadm.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
nodeRegistration:
  imagePullPolicy: Never
  criSocket: unix:///run/containerd/containerd.sock
  ignorePreflightErrors: [all]
timeouts: {controlPlaneComponentHealthCheck: 15m, kubernetesAPICall: 5m}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $version
encryptionAlgorithm: ECDSA-P256
dns: {disabled: true}
proxy: {disabled: true}
controllerManager: {extraArgs: [{name: leader-elect, value: "false"}]}
scheduler: {extraArgs: [{name: leader-elect, value: "false"}]}
END
}

make_node() {
    "$repo/tests/guests/build-image" "$guest/root" laconic "$our_image" >our-image.tar
    make_machines m1
    tar -C "$kubernetes" -c kubelet kubeadm | send m1 'tar -C /usr/local/bin -x'
    configure_node
    on m1 'mkdir -p /etc/kubernetes/manifests; systemctl start containerd'
    load pause "$guest/root/bin/busybox" '["busybox", "sleep", "9999999"]'
    import_image <our-image.tar
}

pki=/etc/kubernetes/pki/etcd
access="--endpoints https://127.0.0.1:2379 --cacert $pki/ca.crt"
access+=" --cert $pki/peer.crt --key $pki/peer.key"
