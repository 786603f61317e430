# `make` builds ./laconic as `cargo build --release` does, and a copy with the name that the course expects.

.PHONY: all install dist deb test check bench clean

all: 4730kvstore

# A profile of Cargo.toml. Cargo calls the folder of `dev` debug.
PROFILE = release
program = target/$(PROFILE:dev=debug)/laconic

4730kvstore: FORCE
	cargo build --profile $(PROFILE) --locked
	cp -f $(program) $@
	cp -f $(program) laconic

FORCE:

# Below PREFIX: the program, the script for a move, completions for bash, zsh and fish, and man pages.
PREFIX ?= /usr/local
share = $(DESTDIR)$(PREFIX)/share

install: all
	install -d $(DESTDIR)$(PREFIX)/bin $(share)/bash-completion/completions \
	    $(share)/zsh/site-functions $(share)/fish/vendor_completions.d
	install -m 755 $(program) $(DESTDIR)$(PREFIX)/bin/laconic
	install -m 755 deploy/laconic-move $(DESTDIR)$(PREFIX)/bin/laconic-move
	$(program) completions bash >$(share)/bash-completion/completions/laconic
	$(program) completions zsh >$(share)/zsh/site-functions/_laconic
	$(program) completions fish >$(share)/fish/vendor_completions.d/laconic.fish
	$(program) man $(share)/man/man1

# An archive for machines without Rust. Unpack it into a prefix: tar -C /usr/local -xzf FILE
dist:
	rm -rf target/dist
	$(MAKE) install DESTDIR=target/dist/files PREFIX=
	cd target/dist/files && strip bin/laconic && \
	    tar -czf "../$$(bin/laconic --version | tr ' ' -)-$$(uname -s)-$$(uname -m).tar.gz" \
	    --owner=0 --group=0 $$(find bin share -type f)

# A Debian package with the same files, and the unit for systemd.
deb: dist
	deploy/debian/build target/dist/files target/dist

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
