# shellcheck shell=bash
# How laconic-move replaces a member that systemd runs. move-pod.sh has the same steps for a pod.
#
# The old unit stays as a placeholder that starts the new one. So whatever asks for either name gets
# the store that has the data (rule R84).

# The last file wins, and `systemctl edit` calls its own override.conf.
readonly DROP_IN=zz-move.conf
readonly MARKER=/var/lib/laconic-marker/store
# A purge of Debian's etcd package deletes the first directory. The second is Laconic's own.
readonly PURGED=/var/lib/etcd OWN_DIRECTORY=/var/lib/laconic

property() { systemctl show --value --property="$2" "$1"; }

unit_check_present() {
    [ ! -e "$MANIFEST" ] || fail "the member is a static pod, so name the new one's --image"
    command -v "$target" >/dev/null || fail "$target is not installed"
    if [ -n "$(pids_of "$target")" ]; then
        grep -qsx "Wants=$target.service" "$(drop_ins_of "$source")/$DROP_IN" &&
            fail "$target runs here, and this member has moved already"
        fail "$target runs here, but no move of this version has started it. Look at its keys." \
            "If $source has the data, stop $target, and start $source."
    fi
    systemctl is-active --quiet "$source" || fail "the unit $source does not run"
    [ "$(property "$target" LoadState)" != masked ] || fail "the unit $target is masked: unmask it"
    systemctl cat "$target" >/dev/null || fail "the unit $target is not installed"
    [[ " $(property laconic Conflicts) " != *" etcd.service "* ]] ||
        fail "laconic.service has Conflicts=etcd.service: install the unit of this version"
    local unit bound
    for unit in "$source" "$target"; do
        bound=$(property "$unit" BoundBy)
        [ -z "$bound" ] || fail "$bound would stop with $unit: change its BindsTo= to Requires="
    done
}

is_purged() { [[ $1/ == "$PURGED"/* ]]; }

mount_of() { findmnt --noheadings --first-only --output TARGET --target "$1"; }

# Whether the data can go to Laconic's own directory, and stay on its disk.
fits_own_directory() {
    local place=$OWN_DIRECTORY
    if [ -e "$place" ]; then
        [ -z "$(ls -A "$place")" ] || return
    else
        place=${place%/*}
    fi
    [ "$(mount_of "$place")" = "$(mount_of "$data")" ]
}

# The new member's data directory. It is the old one, unless a purge of etcd would delete that.
unit_new_directory() {
    if [ "$target" = etcd ] || ! is_purged "$data"; then
        echo "$data"
    elif is_purged "$(realpath "$data")" && fits_own_directory; then
        echo "$OWN_DIRECTORY"
    else
        # A purge deletes a symbolic link, but not the directory behind it.
        realpath "$data"
    fi
}

unit_warn_of_purge() {
    [ "$target" = laconic ] || return 0
    if is_purged "$home"; then
        echo "note     DO NOT PURGE etcd's package: that would delete the data in $home. The data" \
            "stays there, because $OWN_DIRECTORY is on another disk, or is not empty." \
            "See \"Remove etcd\" in docs/guides/move.md."
    elif grep -q "[=\",]$PURGED/" "$STATE/settings"; then
        echo "note     DO NOT PURGE etcd's package while the settings name files in $PURGED."
    elif [ "$home" != "$data" ]; then
        echo "note     the data goes to $home, where a purge of etcd's package does not delete it"
    fi
}

# The lines of the old unit whose keys match $1, without those of our own guards.
old_lines() {
    systemctl cat "$source" | sed -nE "\\#$MARKER|$HOLD#d; /^ *($1) *=./p"
}

# What the old unit waits for. systemd also knows what other units and /etc/fstab add to that.
dependencies() {
    local kind
    echo '[Unit]'
    for kind in Requires Requisite Wants BindsTo After; do
        # systemd quotes a name that has a backslash.
        property "$source" "$kind" | tr -d '"' | tr ' ' '\n' |
            sed -E '/^$|\.slice$|^(etcd|laconic)\.service$/d; s/\\\\/\\/g; s/^/'"$kind=/"
    done
    # The new store has other files, so a condition on the old ones would never hold.
    old_lines 'RequiresMountsFor|(Condition|Assert)[A-Za-z]+' | sed -E '\#/(member|identity)\b#d'
    echo "RequiresMountsFor=\"$home\""
}

# `service FILE` prints how the new member runs, with the settings in that file.
service() {
    local command
    command=$(command -v "$target")
    [ "$target" = etcd ] || command+=" serve"
    cat <<END
[Service]
User=$(id -nu "${owner%:*}" || echo "${owner%:*}")
Environment=
EnvironmentFile=
EnvironmentFile=$1
EnvironmentFile=-$1-once
ExecStart=
ExecStart=$command
ProtectHome=read-only
ReadWritePaths="-$data" "-$home"
StateDirectory=
END
    old_lines 'Group|SupplementaryGroups|Nice|IOScheduling(Class|Priority)|OOMScoreAdjust'
    { setting ETCD_LOG_OUTPUTS || true; } | tr , '\n' | sed -nE 's#^(/.+)/.*#ReadWritePaths="\1"#p'
}

# etcd cannot check its settings, so its trial only opens the files.
etcds_trial() {
    echo "$(command -v etcd) --version"
    echo "ExecStart=$(command -v touch) \"$1\""
    sed -nE "s#^ETCD_[A-Z_]+_FILE=#ExecStart=$(command -v head) -c0 #p" "$STATE/settings"
}

unit_try() {
    local directory command status=0
    directory=$(mktemp -d "$data/move-trial-XXXXXX")
    chown "$owner" "$directory"
    command="$(command -v laconic) serve --check --marker-file= \"--data-dir=$directory\""
    [ "$target" = laconic ] || command=$(etcds_trial "$directory")
    { systemctl cat "$target" && echo && service "$STATE/settings"; } |
        run_in_unit "$command" >/dev/null || status=$?
    rmdir "$directory"
    [ $status = 0 ] || fail "$target would not start with the user and the sandbox of its unit"
    echo "ok       $target can use its files with the user and the sandbox of its unit"
    old_lines 'Exec(Condition|StartPre|StartPost|Stop|StopPost)' |
        sed "s/^/note     the unit $target will not have /"
}

changed_files() {
    echo "/etc/default/$target"{,-once} "$MARKER"
    echo "$(drop_ins_of "$source")/$DROP_IN" "$(drop_ins_of "$target")/$DROP_IN"
}

copy_of() { echo "$work/configuration/${1//\//_}"; }

unit_begin() {
    local file
    mkdir -p "$work/configuration"
    for file in $(changed_files); do
        [ ! -e "$file" ] || cp -p "$file" "$(copy_of "$file")"
    done
    {
        echo "# laconic-move has written this. The member keeps its user, disk and dependencies."
        dependencies
        service "/etc/default/$target"
        [ "$target" = etcd ] ||
            printf '%s\n' StateDirectory=laconic-marker "Environment=ETCD_MARKER_FILE=$MARKER"
    } >"$work/$target.conf"
}

unit_stop() {
    hold_units "$source" "$target"
    stop_units --no-block "$source" "$target"
}

unit_wait_for_exit() {
    # A member can wait many seconds for its clients, which can cost a database its primary. The
    # store is closed, and all its writes are on disk.
    systemctl kill --signal=KILL "$1" 2>/dev/null || true
    stop_units "$source" "$target"
    wait_for_exit "$1"
}

placeholder() {
    cat <<END
# laconic-move has written this. The store has moved, so this unit only starts the one that has it.
[Unit]
Description=Placeholder for $target.service
Wants=$target.service
After=$target.service
ConditionPathExists=
$(runs_only /bin/true)
RemainAfterExit=yes
END
    printf '%s=\n' User Group SupplementaryGroups EnvironmentFile ReadWritePaths \
        {Working,State,Logs}Directory
}

unit_start_new() {
    rm -f "/etc/default/$target-once"
    # The marker also keeps etcd's unit from starting.
    [ "$target" = laconic ] || rm -f "$MARKER"
    install -m 600 "$STATE/settings" "/etc/default/$target"
    write_drop_in "$target" "$DROP_IN" <"$work/$target.conf"
    placeholder | write_drop_in "$source" "$DROP_IN"
    release_units "$source" "$target"
    # A member is ready only with a quorum, so this does not wait.
    systemctl start --no-block "$target" "$source"
}

unit_keep_new() {
    systemctl enable --quiet --no-reload "$target"
    sync -f /etc/systemd/system
}

unit_start_old() {
    local file copy
    for file in $(changed_files); do
        copy=$(copy_of "$file")
        cmp -s "$file" "$copy" && continue
        [ ! -e "$file" ] || mv -T "$file" "$copy.undone"
        [ ! -e "$copy" ] || cp -p "$copy" "$file"
    done
    release_units "$source" "$target"
    systemctl start --no-block "$source"
}
