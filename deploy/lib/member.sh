# shellcheck shell=bash
# This machine's member: its settings, its data, and its unit or static pod.

readonly MANIFEST=/etc/kubernetes/manifests/etcd.yaml
readonly TRIAL=laconic-trial.service
readonly HOLD=zzz-stopped.conf

# The members of the program $1 on this machine. A static pod shares its network.
pids_of() {
    local pattern='^([^ ]*/)?etcd( |$)'
    [ "$1" = etcd ] || pattern='^([^ ]*/)?laconic serve( |$)'
    pgrep --ns $$ --nslist net --full "$pattern" || [ $? = 1 ]
}

# Runs a command with the settings of the new member.
with_settings() (
    set -a
    # shellcheck source=/dev/null
    . "$STATE/settings"
    "$@"
)

setting() { with_settings printenv "$1"; }

# The names in the value of --initial-cluster on standard input.
names_in_list() { tr , '\n' | sed 's/=.*//; s/^$/(one that has never started)/'; }

# `carry PROGRAM FROM TO` moves a member's data between two directories of the same disk.
carry() {
    mkdir -p "$3"
    if [ "$1" = laconic ]; then
        [ ! -e "$2" ] || laconic move carry "$2" "$3"
    elif [ -e "$2/member" ]; then
        mv -t "$3" "$2/member"
    fi
}

check_laconic() {
    command -v laconic >/dev/null || fail "laconic is not installed"
    laconic move carry --help &>/dev/null || fail "laconic is older than this script: upgrade it"
}

wait_for_exit() {
    local end=$((SECONDS + patience))
    while [ -n "$(pids_of "$1")" ]; do
        [ $SECONDS -lt $end ] || fail "$1 does not stop"
        sleep 0.2
    done
}

# `stop_pod FILE` moves the manifest there. It does not wait.
stop_pod() {
    [ ! -e "$MANIFEST" ] || mv -T "$MANIFEST" "$1"
    sync -f "${MANIFEST%/*}"
}

# `start_pod FILE` makes a copy of that file the manifest.
start_pod() {
    # kubelet ignores a name that starts with a dot, so it never reads half a file.
    cp -p "$1" "${MANIFEST%/*}/.etcd.yaml"
    mv -T "${MANIFEST%/*}/.etcd.yaml" "$MANIFEST"
    sync -f "$MANIFEST"
}

drop_ins_of() { echo "/etc/systemd/system/$1.service.d"; }

# `write_drop_in UNIT NAME` takes the text from standard input.
write_drop_in() {
    install -d -m 755 "$(drop_ins_of "$1")"
    install -m 644 /dev/stdin "$(drop_ins_of "$1")/$2"
}

# Keeps a boot or a client's unit from starting these units while their data is exchanged.
hold_units() {
    local unit
    for unit in "$@"; do
        write_drop_in "$unit" "$HOLD" <<END
# $SCRIPT keeps this unit from starting. Run it again to finish its work.
[Unit]
ConditionPathExists=!$(drop_ins_of "$unit")/$HOLD
END
    done
    sync -f /etc/systemd/system
    systemctl daemon-reload
}

release_units() {
    local unit
    for unit in "$@"; do rm -f "$(drop_ins_of "$unit")/$HOLD"; done
    sync -f /etc/systemd/system
    systemctl daemon-reload
}

# A plain stop would also stop each client whose unit requires one of these.
stop_units() { systemctl stop --job-mode=ignore-requirements "$@"; }

# Lines that make any service run only the command $1, and once.
runs_only() {
    printf '%s\n' '[Service]' Type=oneshot Restart=no RestartForceExitStatus= WatchdogSec=0 \
        Exec{Condition,StartPre,Start,StartPost,Reload,Stop,StopPost}= "ExecStart=$1"
}

# Runs the command $1 with the user, the variables and the sandbox of the unit on standard input.
run_in_unit() {
    local file=/run/systemd/system/$TRIAL status=0
    rm -f "$STATE"/trial.{out,err}
    touch "$STATE"/trial.{out,err}
    {
        grep -vE "$HOLD|^(Conflicts|OnFailure|RuntimeDirectory)="
        runs_only "$1"
        printf '%s\n' RemainAfterExit=no "TimeoutStartSec=$patience" \
            "StandardOutput=file:$STATE/trial.out" "StandardError=file:$STATE/trial.err"
    } | install -D -m 600 /dev/stdin "$file"
    systemctl daemon-reload
    systemctl start "$TRIAL" || status=$?
    rm "$file"
    [ $status = 0 ] || systemctl reset-failed "$TRIAL" || true
    cat "$STATE/trial.out"
    cat "$STATE/trial.err" >&2
    return $status
}
