# shellcheck shell=bash
# `laconic-move detach` gives moved members Laconic's own user, and a directory that a purge of
# etcd's package does not delete. It stops one member at a time, so that the others keep serving.

# ---- On the operator's computer ----

detach_interrupted() {
    echo "$SCRIPT: interrupted, so one member may be stopped. Run the same command again." >&2
    exit 130
}

# `detach_steps MACHINE STEP...`
detach_steps() {
    local machines=("$1")
    everywhere "${@:2}" ||
        fail "$failed. That member may be stopped, and has lost nothing." \
            "Repair that, and run the same command again."
}

refuse_detach_during_move() {
    local stages
    stages=$(ask stage)
    ! grep -qvE '^(none|detaching)$' <<<"$stages" ||
        fail "a move is unfinished. If it no longer runs, run its command again, or undo it."
}

detach() {
    local machine
    # The claim would stop a move that still runs, and a move may begin just before the claim.
    refuse_detach_during_move
    trap detach_interrupted INT TERM
    ask claim
    refuse_detach_during_move

    # A member that an earlier run has stopped must serve again before another one stops.
    for machine in "${machines[@]}"; do
        [ "$(on "$machine" stage)" != detaching ] || detach_steps "$machine" convert resume
    done

    { everywhere survey && check_machines; } ||
        fail "$failed. No member was stopped. Repair that, and run the same command again."
    for machine in "${machines[@]}"; do
        detach_steps "$machine" pause convert resume
    done

    everywhere confirm || fail "$failed. Repair that, and run the same command again."
    echo "The members need neither etcd's user nor its directory. You can purge etcd's package."
}

# ---- On each machine ----

readonly SETTINGS=/etc/default/laconic CERTIFICATES=/etc/laconic

# The member's data directory from now on. The data never leaves its disk.
detached_directory() {
    local real
    real=$(realpath "$data")

    if ! is_purged "$real"; then
        echo "$real"
    elif [ ! -L "$OWN_DIRECTORY" ] && [ "$OWN_DIRECTORY" -ef "$PURGED" ]; then
        # The operator has mounted the data's disk in both places.
        echo "$OWN_DIRECTORY${real#"$PURGED"}"
    elif [ ! -L "$OWN_DIRECTORY" ] && fits_own_directory; then
        echo "$OWN_DIRECTORY"
    else
        fail "$data cannot move, because $OWN_DIRECTORY is on another disk, is a link, or is not" \
            "empty. See \"Remove etcd\" in docs/guides/move.md."
    fi
}

# The move's drop-in file with the dependencies of etcd's unit, but without its user and directory.
detached_drop_in() {
    local file
    file=$(drop_ins_of laconic)/$DROP_IN
    [ ! -e "$file" ] || sed -E -e '/^User=|^Group=etcd$/d' \
        -e "\\#$PURGED([/\" ]|$)|=var-lib-etcd(-.*)?\\.mount\$#d" \
        -e '/^SupplementaryGroups=/s/([= ])etcd( |$)/\1/' "$file"
    printf '%s\n' '[Unit]' "RequiresMountsFor=\"$home\"" \
        '[Service]' User=laconic "ReadWritePaths=\"-$home\""
}

# The absolute paths in the settings whose names match $1, without the directories of the data.
paths_in_settings() {
    sed -nE "/^ETCD_(DATA|WAL)_DIR=/d; s/^$1=//p" "$SETTINGS" | tr "\"',=" '\n' | sed -n '\#^/#p'
}

# `require_access OPTION PATH` runs `test` with the new user, in the sandbox of the unit.
require_access() {
    local unit
    unit=$(systemctl cat laconic && printf '%s\n' '' '[Service]' Group= SupplementaryGroups=)
    # systemd would give the marker's directory to the new user, while the member still needs it.
    unit+=$'\n'$(detached_drop_in)$'\nStateDirectory='
    run_in_unit "$(type -P test) $1 \"$2\"" <<<"$unit" ||
        fail "the user laconic cannot use $2: give it access, or change $SETTINGS"
}

check_files() {
    local path real
    while read -r path; do
        real=$(realpath -m "$path")
        if is_purged "$path" || is_purged "$real"; then
            fail "a purge would delete $path: copy it to $CERTIFICATES, and change $SETTINGS"
        fi
        # The new user will own these two directories.
        [[ $real != "$CERTIFICATES"/* && $real != "$home"/* ]] || continue
        [ ! -e "$path" ] || require_access -r "$path"
    done < <(paths_in_settings 'ETCD_[A-Z_]+' | sort -u)

    while read -r path; do
        require_access -w "$path"
    done < <(paths_in_settings ETCD_LOG_OUTPUTS)

    [[ $home/ == "$OWN_DIRECTORY"/* ]] || require_access -x "$(dirname "$home")"
}

step_survey() {
    local pid
    [ ! -e "$MANIFEST" ] || fail "the member is a static pod, which needs no package of etcd"
    [ -z "$(pids_of etcd)" ] || fail "etcd runs here: run \`laconic-move to-laconic\` first"
    [ ! -e "$(drop_ins_of laconic)/$HOLD" ] || fail "a restore is unfinished: run it again"
    check_laconic
    systemctl is-active --quiet laconic || fail "the unit laconic does not run: start it"
    pid=$(pids_of laconic)
    [[ $pid =~ ^[0-9]+$ ]] || fail "exactly one member of laconic must run here"

    mkdir -p "$STATE"
    laconic move settings --pid "$pid" >"$STATE/settings"
    data=$(setting ETCD_DATA_DIR)
    [ -e "$data/identity" ] || fail "$data has no store, so do not stop this member: ask the doctor"
    home=$(detached_directory)
    owner=$(stat -c %u:%g "$data/identity")

    id laconic &>/dev/null || useradd --system --shell /usr/sbin/nologin laconic
    check_files
    save_plan data home owner
}

stop_for_detach() {
    hold_units laconic
    stop_units laconic
    wait_for_exit laconic
}

step_pause() {
    if [ "$home" = "$data" ] && [ "$(property laconic User)" = laconic ]; then
        echo "This member is detached already."
        return
    fi

    cp -p "$SETTINGS" "$STATE/old-settings"
    systemctl cat laconic >"$STATE/old-unit"
    detached_drop_in >"$STATE/new-drop-in"
    mark detaching
    stop_for_detach
}

# Each part can be repeated, so that a run may end anywhere.
step_convert() {
    has detaching || return 0
    stop_for_detach

    # One rename moves everything, and fails if the new directory is not empty.
    if [ -e "$data" ] && [ ! "$data" -ef "$home" ]; then
        mv -T "$(realpath "$data")" "$home"
    fi
    [ -e "$home/identity" ] || fail "$home has no store: mount its disk"

    chown -R --from="${owner%:*}" laconic: "$home"
    chown laconic "$home"
    [[ $home != "$OWN_DIRECTORY"/* ]] || chown laconic "$OWN_DIRECTORY"
    [ ! -d "$CERTIFICATES" ] || chown -R laconic "$CERTIFICATES/"
    sync -f "$home"

    sed /^ETCD_DATA_DIR=/d "$SETTINGS" >"$SETTINGS.new"
    printf '\nETCD_DATA_DIR="%s"\n' "$home" >>"$SETTINGS.new"
    sync "$SETTINGS.new"
    mv -T "$SETTINGS.new" "$SETTINGS"
    write_drop_in laconic "$DROP_IN" <"$STATE/new-drop-in"
    sync -f "$SETTINGS"
}

step_resume() {
    has detaching || return 0
    release_units laconic
    timeout "$patience" systemctl start laconic ||
        fail "the member does not become ready: see \`journalctl -u laconic\`"
    # systemd reports no error if a condition of the unit does not hold.
    systemctl is-active --quiet laconic || fail "a condition of the unit laconic does not hold"

    mv -T "$STATE" "$STATE.detach-$(date -u +%Y%m%d-%H%M%S)-$$"
    sync -f "${STATE%/*}"
}

step_confirm() {
    [ ! "$PURGED" -ef "$OWN_DIRECTORY" ] || [ -L "$PURGED" ] ||
        fail "DO NOT PURGE yet: unmount $PURGED, and take it out of /etc/fstab"
}
