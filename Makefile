# `make help` lists the targets. Each works in a new clone, and installs the packages that it needs.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
MAKEFLAGS += --no-print-directory
.DEFAULT_GOAL := help

SWIFT ?= swift
CONFIG ?= sluice.yaml
PREFIX ?= /usr/local
DESTDIR ?=
# Debug information costs build and link time. DEBUG_INFO=dwarf turns it on for a debugger or profiler; changing it
# rebuilds everything.
DEBUG_INFO ?= none
# Where apt has no libraft 0.22: a prefix with its include/raft.h and lib/libraft.a.
RAFT_PREFIX ?=
export RAFT_PREFIX

# There are two builds. [ADR-0034]
BIN := .build/release/sluice
QUICK_BIN := .build/debug/sluice
# A link to the one that `make run` uses.
CURRENT_BIN := .build/sluice

# The compiler allocates much. With huge pages and larger caches in glibc's malloc it takes a tenth less time.
MALLOC := GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=1000:glibc.malloc.top_pad=67108864
EMBEDDED_PATHS := Dashboard docs/guide docs/reference README.md README.zh-CN.md
# SwiftPM runs a plugin again when the environment changes, but not when a file outside Sources is added or removed.
EMBEDDED := EMBEDDED_FILES=$(firstword $(shell find $(EMBEDDED_PATHS) -type f | LC_ALL=C sort | cksum))
# SwiftPM also plans the whole build again then, so it does not get the variables that differ between calls of make.
UNSET := $(addprefix -u ,MAKEFLAGS MAKELEVEL MAKEOVERRIDES MFLAGS MAKE_TERMOUT MAKE_TERMERR SHLVL OLDPWD _ \
    CONFIG FILTER PYTEST_ARGS UPDATE_CASES RULE_VECTORS JSON_SCHEMA_SUITE RELEASED PARTS RESUME SEEDS TRACE)
SWIFT_BUILD := env $(UNSET) $(MALLOC) $(EMBEDDED) $(SWIFT) build
RELEASE_BUILD := $(SWIFT_BUILD) -c release -debug-info-format $(DEBUG_INFO)
# A clone without edits compiles whole modules, which takes less time but is not incremental. From the first edit on, the quick
# build is incremental and has no flags here, so that plain `swift build` shares it.
WHOLE_BUILD := SLUICE_TEST_INDEX="$$($(SWIFT) build --show-bin-path)/index/store" $(SWIFT_BUILD) --disable-index-store \
    -debug-info-format $(DEBUG_INFO) $(addprefix -Xswiftc ,-whole-module-optimization -no-emit-module-separately-wmo \
    -disable-batch-mode -num-threads 2 -Xfrontend -disable-llvm-verify -Xfrontend -sil-verify-none)
INCREMENTAL_RECORDS = $(wildcard .build/debug/Assertions.build/*.swiftdeps)
EDITED_FILES = $(shell git status --porcelain -- '*.swift' 2>/dev/null || true; \
    [[ ! -e $(QUICK_BIN) ]] || find Sources Tests -name '*.swift' -newer $(QUICK_BIN))
QUICK_BUILD = $(if $(or $(INCREMENTAL_RECORDS),$(EDITED_FILES)),$(SWIFT_BUILD),$(WHOLE_BUILD))

# SwiftPM cannot say whether a build is up to date without doing it, so `make build` notes what it has compiled.
SOURCES_CHECKSUM := find Package.swift Plugins Sources $(EMBEDDED_PATHS) -type f ! -name '.*' -exec cksum {} + | LC_ALL=C sort | cksum
BIN_IS_CURRENT := [[ -x $(BIN) && ! $(BIN) -nt $(BIN).sources && $$($(SOURCES_CHECKSUM)) == $$(<$(BIN).sources) ]]

##@ Building and running

.PHONY: setup
setup: ## install what `swift build` and `swift test` need
	@scripts/setup.sh build test

.PHONY: build build-all
build: PRODUCTS := --product sluice
build: ## compile the optimised binary for production, .build/release/sluice
build-all: ## compile the optimised binary, the simulation and the rule benchmark
build build-all:
	@scripts/setup.sh build
	@sources=$$($(SOURCES_CHECKSUM)); $(RELEASE_BUILD) $(PRODUCTS); echo "$$sources" >$(BIN).sources

.PHONY: quick-build current-build
quick-build: ## compile the quick binary, .build/debug/sluice
	@scripts/setup.sh build
	@$(QUICK_BUILD) --product sluice

current-build:
	@if $(BIN_IS_CURRENT); then ln -sfn release/sluice $(CURRENT_BIN); \
	else $(MAKE) quick-build; ln -sfn debug/sluice $(CURRENT_BIN); fi

.PHONY: run
run: current-build ## start a demo broker on port 1883: the quick build, or the optimised one if it is up to date
	@scripts/setup.sh demo || echo "The demo runs without these packages, but the README's example needs them."
	@echo 'In this clone, the command `sluice` is $(CURRENT_BIN).'
	@exec $(CURRENT_BIN) start --config $(CONFIG)

.PHONY: cluster-up cluster-down
cluster-up: current-build ## start three cores and a replicant on loopback (MQTT on 1883 to 1886, dashboard on 18083)
	@BIN=$(CURRENT_BIN) scripts/cluster.sh up

cluster-down: ## stop them; their data stays in .cluster/
	@scripts/cluster.sh down

.PHONY: help-desk
help-desk: current-build ## start the example of examples/help-desk on loopback
	@scripts/setup.sh help-desk
	@exec examples/help-desk/run.sh

.PHONY: clean
clean: ## remove the builds and the tests' tools; a broker's data stays
	rm -rf .build .build-* $(VENV)

##@ Installing and packaging

.PHONY: install uninstall
# Under sudo an existing binary is used: root may not find Swift, and would leave its files in .build.
install: $(if $(and $(SUDO_USER),$(wildcard $(BIN))),,build) ## install the optimised binary, its man page and a sample configuration under PREFIX (/usr/local)
	@$(BIN_IS_CURRENT) || { echo 'The sources have changed since $(BIN) was built. Run `make build` without sudo first.' >&2; exit 1; }
	@scripts/setup.sh install
	@scripts/install.sh $(BIN) "$(DESTDIR)$(PREFIX)"
	@scripts/install-help.sh $(BIN) "$(DESTDIR)$(PREFIX)"
	@install -D -m 644 -t "$(DESTDIR)$(PREFIX)/share/sluice" sluice.yaml
	@install -D -m 644 -t "$(DESTDIR)$(PREFIX)/share/sluice/rules" rules/*.yaml
	@echo "Installed $(PREFIX)/bin/sluice. To start it with the sample configuration:"
	@echo "  cp -r $(PREFIX)/share/sluice ~/sluice && $(PREFIX)/bin/sluice start --config ~/sluice/sluice.yaml"

uninstall: ## remove what `make install` installed under PREFIX
	rm -rf "$(DESTDIR)$(PREFIX)/bin/sluice" "$(DESTDIR)$(PREFIX)/lib/sluice"
	rm -f "$(DESTDIR)$(PREFIX)"/share/{man/man1/sluice.1.gz,bash-completion/completions/sluice} \
	    "$(DESTDIR)$(PREFIX)"/share/{zsh/site-functions/_sluice,fish/vendor_completions.d/sluice.fish}
	rm -f $(foreach file,sluice.yaml $(wildcard rules/*.yaml),"$(DESTDIR)$(PREFIX)/share/sluice/$(file)")
	@for folder in "$(DESTDIR)$(PREFIX)"/share/sluice{/rules,}; do \
	    [[ ! -d $$folder ]] || rmdir --ignore-fail-on-non-empty "$$folder"; done

.PHONY: package
package: build ## make a Debian package, .build/sluice_VERSION_ARCH.deb: for machines without Swift
	@scripts/setup.sh install package
	@scripts/package.sh $(BIN) .build

.PHONY: tarball
tarball: build ## make .build/sluice-VERSION-linux-x86_64.tar.gz, which runs on any x86-64 Linux
	@scripts/setup.sh install
	@scripts/tarball.sh $(BIN) .build

.PHONY: image
image: build ## make a container image without a container engine, .build/sluice_VERSION_ARCH.oci.tar
	@scripts/setup.sh install image-root image
	@scripts/image.sh $(BIN) .build

include $(addprefix scripts/make/,python.mk tests.mk soak.mk sources.mk benchmarks.mk)

EVERYDAY := run test check format lint test-all build install setup clean

.PHONY: help
help:
	@awk -v everyday='$(EVERYDAY)' -f scripts/make/help.awk $(MAKEFILE_LIST)
