# shellcheck shell=bash
# Takes steps on several machines, for laconic-move and laconic-restore.
#
# The operator's computer sends the script to each machine, which runs one function `step_NAME`.
# The script sets SCRIPT, STATE and FILES, and has the function `lead`.

# The exit status of a step whose machine no longer obeys this run.
readonly TAKEN_OVER=75
# Names the run that the machine obeys. A step holds a lock on it.
readonly CLAIM=/run/laconic-move

fail() {
    echo "$SCRIPT: $*" >&2
    exit 1
}

refuse() {
    echo "$SCRIPT: $*; see --help" >&2
    exit 2
}

# ---- On the operator's computer ----

# Reads the arguments that both scripts have, except those with a value.
read_common_argument() {
    case $1 in
    --credentials) passed+=(ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY) ;;
    -h | --help) usage && exit ;;
    -*) refuse "$1: unknown option" ;;
    *) machines+=("$1") ;;
    esac
}

read_patience() {
    [[ $1 =~ ^[1-9][0-9]{0,3}$ ]] || refuse "--wait: invalid value '$1'"
    patience=$1
}

# What a machine's shell reads for the step $1. A password goes this way too, because every user of
# a machine can read the arguments of a process.
program_for() {
    local name
    # A step must talk to its machine's member, with that member's settings.
    # shellcheck disable=SC2016
    echo 'unset "${!ETCDCTL_@}" "${!ETCD_@}"'
    for name in "${passed[@]}"; do
        [ -z "${!name:-}" ] || printf 'export %s=%q\n' "$name" "${!name}"
    done
    declare -p "${shared[@]}"
    echo "MACHINE_STEP=$1"
    cat "${FILES[@]}"
}

# `shell_on MACHINE COMMAND`
shell_on() {
    # shellcheck disable=SC2029
    if [ "$1" = localhost ]; then sh -c "$2"; else ssh "$1" "$2"; fi
}

# `on MACHINE STEP`
on() {
    local program status=0
    program=$(program_for "$2")
    shell_on "$1" "bash -s" <<<"$program" || status=$?
    [ $status != "$TAKEN_OVER" ] ||
        fail "another $SCRIPT has taken over, or $1 has restarted. So this one stops." \
            "If no other is running, run the same command again."
    return $status
}

# Takes these steps on all machines. After a failure, `failed` says where it was.
everywhere() {
    local step machine
    for step in "$@"; do
        for machine in "${machines[@]}"; do
            echo "== $machine: $step"
            failed="the step $step has failed on $machine"
            on "$machine" "$step" || return
        done
    done
}

# Prints what each machine answers to the question $1.
ask() {
    local machine
    for machine in "${machines[@]}"; do
        on "$machine" "$1" || fail "$machine does not answer or refuses, so nothing was done"
    done
}

# ---- On each machine ----

has() { [ -e "$STATE/$1" ]; }

# A stage must be on disk after all that came before it, and before all that follows.
mark() {
    sync -f "$data"
    touch "$STATE/$1"
    sync -f "$STATE"
}

unmark() {
    sync -f "$data"
    rm -f "$STATE/$1"
    sync -f "$STATE"
}

# Keeps these variables for the later steps.
save_plan() { declare -p "$@" | sed 's/^declare -[-x] //' >"$STATE/plan"; }

# An earlier run may only seem interrupted. From here on, it can take no step on this machine.
step_claim() { echo "$run" >"$CLAIM"; }

take_step() {
    umask 077
    [ "$(id -u)" = 0 ] || fail "this needs root on each machine"
    exec 9>>"$CLAIM"
    # A step goes on when its ssh is interrupted.
    flock --wait $((2 * patience)) 9 || fail "a step of another $SCRIPT is still running"
    case $MACHINE_STEP in
    claim | stage) ;;
    *) [ "$(cat "$CLAIM")" = "$run" ] || exit "$TAKEN_OVER" ;;
    esac
    # shellcheck source=/dev/null
    [ "$MACHINE_STEP" = prepare ] || ! has plan || . "$STATE/plan"
    "step_$MACHINE_STEP" </dev/null 9>&-
}

main() {
    if [ -n "${MACHINE_STEP:-}" ]; then
        take_step
        return
    fi
    run=$(uname -n)-$$-$RANDOM$RANDOM
    machines=()
    patience=120
    # The variables that each step gets: from the environment, and from this script.
    passed=(ETCDCTL_USER ETCDCTL_PASSWORD)
    shared=(run patience)
    lead "$@"
}
