# shellcheck shell=bash
# Emulated machines m1 to m3 on a bridge. A case reads this file, and then runs in a new directory.
set -euo pipefail
[ $$ = 1 ] || { echo "start a case with tests/guests/run" >&2 && exit 2; }

repo=$(realpath ../..)
tools=$repo/target/tools
guest=$(realpath -e "$tools/guest")
work=$(mktemp -d)
export ETCDCTL_DIAL_TIMEOUT=30s ETCDCTL_COMMAND_TIMEOUT=30s

heading() { printf '\n-- %s (at %s s)\n' "$*" "$SECONDS"; }

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

# `expect TEXT COMMAND...` checks all that a command prints.
expect() {
    local found
    found=$("${@:2}" | xargs) || true
    [ "$found" = "$1" ] || fail "${*:2}: '$found' instead of '$1'"
}

# `refused TEXT COMMAND...` checks that a command fails, and says that.
refused() {
    ! "${@:2}" &>said || fail "${*:2}: has succeeded"
    grep -F -- "$1" said || fail "${*:2}: $(cat said)"
}

# `within SECONDS COMMAND...` waits until the command succeeds.
within() {
    local end=$((SECONDS + $1))
    until "${@:2}" &>/dev/null; do
        [ $SECONDS -lt $end ] || fail "${*:2}: not within $1 s"
        sleep 2
    done
}

# `on MACHINE COMMAND`
on() { ssh -n "$1" -- set -e \; "${@:2}"; }

# `follow GUIDE HEADING` runs the sh blocks of that section.
follow() {
    local commands
    heading "$1.md: $2"
    commands=$(awk -v wanted="## $2" '
        /^## / { is_wanted = $0 == wanted }
        /^```$/ { is_inside = 0 }
        is_wanted && is_inside
        /^```sh$/ { is_inside = 1 }' "$repo/docs/guides/$1.md")
    [ -n "$commands" ] || fail "that section has no commands"
    eval "$commands"
}

emulate() {
    local machine=$1 mac=52:54:00:00:00:0${1#m}
    # With random addresses, qemu would translate each program anew at every start.
    local kernel=(root=/dev/vda rw console=ttyS0 quiet mitigations=off no_timer_check tsc=reliable
        norandmaps init_on_alloc=0 apparmor=0 audit=0 nowatchdog cryptomgr.notests net.ifnames=0)
    truncate -s 1G "$machine.data"
    qemu-system-x86_64 -accel tcg -cpu Nehalem -m 2G -nodefaults -display none \
        -kernel "$guest/kernel" -initrd "$guest/initrd" -serial "file:$work/$machine.console" \
        -append "${kernel[*]} systemd.hostname=$machine" \
        -drive "file=$work/$machine.img,format=raw,if=virtio,cache=unsafe" \
        -drive "file=$work/$machine.data,format=raw,if=virtio,cache=unsafe" -device virtio-rng-pci \
        -netdev "tap,id=n,ifname=$machine,script=no,downscript=no" \
        -device "virtio-net-pci,netdev=n,romfile=,mac=$mac" \
        -daemonize -pidfile "$work/$machine.pid" "${@:2}"
}

hang_up() { ssh -O exit "$1" 2>/dev/null || true; }

# The machines lose their page caches. What has reached their disks stays.
cut_power() {
    local machine
    for machine in "$@"; do kill -KILL "$(cat "$machine.pid")"; done
    for machine in "$@"; do
        hang_up "$machine"
        within 20 test ! -e "/proc/$(cat "$machine.pid")"
        rm "$machine.pid"
    done
}

power_on() {
    local machine
    for machine in "$@"; do emulate "$machine"; done
    for machine in "$@"; do within 600 on "$machine" true; done
}

# A boot is slow, so it happens once, as m4. New machines resume from its memory.
save_boot() {
    cp --sparse=always "$guest/disk.img" m4.img
    mkfifo monitor.{in,out}
    emulate m4 -monitor "pipe:$work/monitor"
    within 600 on m4 'systemctl is-system-running --wait || true; sync'
    hang_up m4
    echo "migrate \"exec:cat >$guest/memory; touch $work/saved\"" >monitor.in
    within 200 test -e saved
    cut_power m4
    mv m4.img "$guest/booted.img"
}

# `send MACHINE COMMAND` passes the input through the second disk, because emulated ssh is slow.
send() {
    cat >sent
    dd if=sent of="$1.data" bs=1M conv=notrunc status=none
    on "$1" "blockdev --flushbufs /dev/vdb
        dd if=/dev/vdb bs=1M count=$(stat -c %s sent)B status=none | $2"
}

# Makes machines with Debian's etcd and our package. /dev/vdb is a second disk.
make_machines() {
    local machine
    [ -e "$guest/booted.img" ] || save_boot
    for machine in "$@"; do
        cp --sparse=always "$guest/booted.img" "$machine.img"
        emulate "$machine" -incoming "exec:cat $guest/memory"
        within 100 on m4 true
        on m4 "date -s @$(date +%s.%N) >/dev/null; hostname $machine
            echo '$(env | grep 'ETCDCTL.*TIMEOUT')' >>/etc/environment
            (sleep 1; ip link set eth0 address 52:54:00:00:00:0${machine#m}
                ip address flush eth0; systemctl restart systemd-networkd) &>/dev/null &"
        hang_up m4
        within 100 on "$machine" true
        send "$machine" 'cat >laconic.deb; dpkg --install laconic.deb >/dev/null' <laconic.deb
    done
}

# `mount_disk MACHINE DIR` puts that directory on the second disk.
mount_disk() {
    on "$1" "mkfs.ext4 -qF /dev/vdb; echo '/dev/vdb $2 ext4 nofail 0 0' >>/etc/fstab
        systemctl daemon-reload; mount --mkdir $2"
}

make_network() {
    local machine
    ip link set lo up
    ip link add lan up address 52:54:00:00:00:fe type bridge
    ip address add 10.9.0.1/24 dev lan
    for machine in m1 m2 m3 m4; do
        ip tuntap add "$machine" mode tap
        ip link set "$machine" up master lan
    done
    mount --bind "$guest/root/etc/hosts" /etc/hosts
    unset {http,https}_proxy {HTTP,HTTPS}_PROXY
    printf '%s\n' User=root "IdentityFile=$guest/key" IdentityAgent=none BatchMode=yes \
        StrictHostKeyChecking=no UserKnownHostsFile=/dev/null LogLevel=ERROR ConnectTimeout=20 \
        KexAlgorithms=curve25519-sha256 ServerAliveInterval=30 \
        ControlMaster=auto ControlPersist=600 "ControlPath=$work/%h.ssh" >ssh.conf
    printf '#!/bin/sh\nexec %s -F %s "$@"\n' "$(command -v ssh)" "$work/ssh.conf" |
        install -D /dev/stdin bin/ssh
    PATH=$work/bin:$PATH
}

make_package() {
    strip -o laconic "$LACONIC"
    cp -r "$repo/deploy" .
    deploy/install ./laconic files
    deploy/debian/build files 1.0-1 packed.deb
    # A guest unpacks slowly.
    dpkg-deb --raw-extract packed.deb tree
    dpkg-deb -Znone --build tree laconic.deb
}

clean_up() {
    local status=$? file
    for file in m?.pid; do
        [ $status != 0 ] || break
        on "${file%.pid}" 'journalctl --lines 40 | cut -c -300
            tail -n 8 /var/log/pods/*/*/*.log 2>/dev/null | cut -c -300' || true
    done
    rm -rf "$work"
}

trap clean_up EXIT
cd "$work"
make_network
make_package >/dev/null
