# shellcheck shell=bash
# The steps that every change must pass. .ci/run reads this file.

# What the step `program` builds.
laconic=$PWD/target/ci/debug/laconic

step format "" "rustfmt and the lock files"
format() {
    cargo fmt --all --check
    git ls-files '*Cargo.lock' | while read -r lock; do
        cargo metadata --locked --format-version 1 --manifest-path "${lock%lock}toml" >/dev/null
    done
}

step lints "" "clippy"
lints() {
    cargo clippy --quiet --locked --workspace --all-targets -- -D warnings
}

step dependencies "" "the licences and sources of the dependencies"
dependencies() {
    require micromamba
    tests/tools cargo-deny
    target/tools/cargo-deny/bin/cargo-deny --locked check licenses sources
}

step packages "" "installs Debian's packages"
packages() {
    install_packages btrfs-progs chromium chromium-headless-shell curl etcd-client etcd-server g++ \
        iproute2 nftables openssl postgresql prometheus protobuf-compiler qemu-user shellcheck \
        strace systemd tcpdump valgrind vde-switch vde-wirefilter
}

step tools "packages" "installs etcd, its clients, Kubernetes, Playwright and Grafana's libraries"
tools() {
    require go micromamba npm python3
    tests/tools python etcd-3.7 storm kubernetes node-client browser grafana-page
}

step scripts "tools" "shellcheck, oxlint, ruff, mypy, gofmt, go vet and go test"
scripts() {
    # A shell script is a file whose first line names a shell.
    git grep -nE '^#!.*[/ ](ba)?sh$' | sed -n 's/:1:#!.*//p' |
        xargs shellcheck --external-sources --check-sourced
    git ls-files '*.js' '*.jsx' '*.mjs' |
        xargs target/tools/browser/node_modules/.bin/oxlint --deny-warnings
    tests/serve/run lint
    source tests/go/environment
    go -C tests/go test -vet=off ./...
}

step alerts "packages" "Prometheus' configurations, and the cases of its rules"
alerts() {
    cd dashboards
    promtool check config prometheus.yml prometheus-machines.yml
    promtool test rules ./*.test.yml
}

step main_job "" "the README's first command"
main_job() {
    bash -c "$(grep -m 1 '^cargo run ' README.md)"
    test -s report.html
    test -s trace.json
    # This program has no store, and says how to get it.
    exits_with 2 target/debug/laconic serve 2>&1 | grep -e --no-default-features
}

step test_build "" "builds the tests"
test_build() {
    cargo test --quiet --locked --no-run
}

step program "" "builds a program whose hot crates are optimised"
program() {
    # It has its own target directory, so that it does not replace the tests' program.
    CARGO_BUILD_BUILD_DIR=$PWD/target cargo build --quiet --locked --profile test \
        --config .ci/optimised.toml --target-dir target/ci
}

step tests "test_build" "the README's second command"
tests() {
    # With more threads, the tests that compute would starve those that run real replicas.
    RUST_TEST_THREADS=4 cargo test --locked --config "target.'cfg(unix)'.runner='$PWD/.ci/timed'"
}

# The executables that have slow tests. To optimise all the others would take minutes. `laconic` is
# among the packages so that the dependencies keep their features, and are not built again.
slow_unit_tests=(--lib --package=laconic
    --package=laconic-{campaign,sim,sources,store-budget,store-sim,tune})
slow_suites=(--test={budget,consensus,course,foreign,html_report,lab,model,program,released}
    --test={diagnoses,wrong_replicas})

step slow_build "" "builds the slow tests, optimised"
slow_build() {
    optimised_tests --quiet --no-run "${slow_unit_tests[@]}"
    optimised_tests --quiet --no-run "${slow_suites[@]}"
}

step slow "slow_build" "the tests that simulate for long"
slow() {
    export RUST_TEST_THREADS=4
    # The searches for advice take as long as all the others, so only `all_seeds` runs them.
    # The filter matches anywhere in a name, so no other ignored test may have "slow_" in its name.
    {
        optimised_tests "${slow_unit_tests[@]}" -- --ignored slow_
        optimised_tests "${slow_suites[@]}" -- --ignored slow_ --skip budget::measured:: \
            --skip budget::conditions::
    } | tee "$runs/slow.log"

    local marked passed
    marked=$(git grep -hF '#[ignore = "slow"]' -- '*.rs' ':!*/budget/'{measured,conditions}.rs | wc -l)
    # The harness of wrong_replicas marks its slow test by name, and has no such attribute.
    passed=$(grep '^test .*slow_.* ok$' "$runs/slow.log" | grep -cv slow_early_ok)
    [ "$passed" = "$marked" ] || fail "$passed of $marked slow tests ran: list their executables above"
}

step advice "slow_build" "the first cases of the benchmark of advice"
advice() {
    optimised_tests --quiet --bench advice -- 4 1
}

step seeds "slow_build" "the tests of the core, with all their seeds"
seeds() {
    LACONIC_TEST_SEEDS=all optimised_tests --quiet --test consensus
}

step scenarios "program" "the course's scenarios in virtual time, 20 seeds each"
scenarios() {
    "$laconic" sim all --repeat 20 --seed 1
    "$laconic" sim all --repeat 20 --seed 1 --precise
    "$laconic" sim scenarios/restarts.json --repeat 20 --seed 1 | tail -n 4
}

step campaigns "program" "the fault campaigns of the course's replica and of the store"
campaigns() {
    "$laconic" campaign --seeds 1..1001 --stories "$runs/stories" -o "$runs/found.jsonl"
    "$laconic" campaign --store --seeds 1..200 --stories "$runs/stories"
}

step server "tools program" "the server beside etcd: clients, faults, limits, TLS and Kubernetes"
server() {
    with_server "$laconic" tests/serve/run --exitfirst --ignore test_storm.py \
        -m "not extended and not undisturbed"
}

step storm "tools program" "etcd's Go client through faults, checked with porcupine"
storm() {
    with_server "$laconic" tests/serve/run test_storm.py --numprocesses=3
}

step doctor "tools program" "the tests whose verdicts depend on real time"
doctor() {
    local suite=(tests/serve/run --exitfirst -m "undisturbed and not extended")
    with_server "$laconic" "${suite[@]}" --numprocesses=4 --ignore test_diagnosis.py
    # These run alone, because the doctor blames no disk or link of a member that lacks a CPU.
    with_server "$laconic" "${suite[@]}" --numprocesses=0 test_diagnosis.py
}
