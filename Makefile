# `make` builds ./laconic as `cargo build --release` does, and a copy with the name that the course expects.

.PHONY: all install dist test check bench clean

all: 4730kvstore

# A profile of Cargo.toml. Cargo calls the folder of `dev` debug.
PROFILE = release
program = target/$(PROFILE:dev=debug)/laconic

4730kvstore: FORCE
	cargo build --profile $(PROFILE) --locked
	cp -f $(program) $@
	cp -f $(program) laconic

FORCE:

# Below PREFIX: the program, the files for a deployment, completions and man pages.
PREFIX ?= /usr/local

install: all
	deploy/install $(program) $(DESTDIR)$(PREFIX)

# Archives and Debian packages with the same files, for x86-64 and Arm, in target/dist.
dist:
	deploy/dist

# All tests that need nothing but Rust.
test:
	cargo test --locked

check:
	cargo fmt --check
	cargo clippy --locked --workspace --all-targets -- -D warnings

bench:
	cargo bench --locked

clean:
	cargo clean
	rm -f 4730kvstore laconic
