# shellcheck shell=bash
# How laconic-move replaces kubeadm's static pod. move-unit.sh has the same steps for a unit.

# The pod can write there, and `kubeadm reset` deletes it together with the data.
readonly POD_MARKER=/etc/kubernetes/pki/etcd/laconic-marker

# The sed commands that add the grace periods of kubeadm/etcd+json.yaml, or remove them again.
# Periods that the operator has chosen stay as they are.
grace_edits() {
    local key=terminationGracePeriodSeconds probes='/^    (liveness|startup)Probe:$/,/^    [a-z]/'
    if [ "$target" = laconic ] && ! grep -q "$key" "$MANIFEST"; then
        printf '%s\n' "s/^  volumes:/  $key: 3660\\n&/"
        printf '%s\n' "$probes s/^      timeoutSeconds:/      $key: 30\\n&/"
    elif [ "$target" = etcd ] && grep -qx "  $key: 3660" "$MANIFEST"; then
        echo "/^ *$key: (3660|30)$/d"
    fi
}

# The manifest of the running pod, with the new program and its image.
new_manifest() {
    local program='s#^( *- )etcd$#\1laconic\n\1serve\n\1--marker-file='$POD_MARKER'#'
    [ "$target" = laconic ] ||
        program='/^ *- (serve|--marker-file=.*)$/d; s/^( *- )laconic$/\1etcd/'
    sed -E -e "$(grace_edits)" -e "$program; s#^( *(- )?image: ).*#\\1$image#" "$MANIFEST"
}

pod_check_present() {
    new_manifest | grep -E "^ *- $target$" >/dev/null || fail "$MANIFEST does not run $source"
}

# The image's full name, if containerd has it.
name_in_containerd() {
    ctr -n k8s.io images list --quiet 2>/dev/null |
        grep -xF "$(printf '%s\n' {,docker.io/,docker.io/library/}"$image"{,:latest})" | sed -n 1p
}

pod_try() {
    local name words=(etcd --version) missing="this node lacks the image $image: load it first"
    [ "$target" = etcd ] || words=(laconic serve --check "--marker-file=$POD_MARKER")
    if command -v crictl >/dev/null; then
        crictl inspecti "$image" &>/dev/null || crictl pull "$image" || fail "$missing"
    elif command -v ctr >/dev/null; then
        name_in_containerd >/dev/null || fail "$missing"
    else
        echo "note     without crictl or ctr, the image $image cannot be checked"
        return
    fi
    if name=$(name_in_containerd); then
        ctr -n k8s.io run --rm --net-host "$name" "laconic-trial-$$" "${words[@]}" >/dev/null ||
            fail "the image $image cannot run \`${words[*]}\`"
    fi
    echo "ok       this node has the image $image"
}

pod_new_directory() { echo "$data"; }

# No package of etcd is installed for a pod.
pod_warn_of_purge() { true; }

pod_begin() { new_manifest >"$work/$target.yaml"; }

pod_stop() { stop_pod "$work/$1.yaml"; }

pod_wait_for_exit() { wait_for_exit "$1"; }

pod_start_new() { start_pod "$work/$target.yaml"; }

# kubelet starts the pod at each boot.
pod_keep_new() { true; }

pod_start_old() { [ ! -e "$work/$source.yaml" ] || start_pod "$work/$source.yaml"; }
