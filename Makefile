# `make` builds ./laconic and ./4730kvstore, optimised. `make 4730kvstore` builds only the course's
# replica, which is much quicker.

.PHONY: all install dist test check bench clean

# A profile of Cargo.toml. Cargo calls the directory of `dev` debug.
PROFILE = release
built = target/$(PROFILE:dev=debug)

# One call of cargo builds both programs, so that they share their crates.
all:
	cargo build --profile $(PROFILE) --locked
	cp -f $(built)/laconic $(built)/4730kvstore .

4730kvstore: FORCE
	cargo build --profile $(PROFILE) --locked --package laconic-process
	cp -f $(built)/$@ .

FORCE:

# Below PREFIX: the program, the files for a deployment, completions and man pages.
PREFIX ?= /usr/local

install: all
	deploy/install ./laconic $(DESTDIR)$(PREFIX)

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
