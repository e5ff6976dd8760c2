# `make help` lists the targets. Everything here works in a new clone; nothing needs to be run before `make run` or `make test`.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
MAKEFLAGS += --no-print-directory
.DEFAULT_GOAL := help

SWIFT ?= swift
BIN := .build/release/sluice
CONFIG ?= sluice.yaml
VENV := .venv
PYTHON := $(VENV)/bin/python3
LOGS := .build-logs

# Debug information costs build and link time. DEBUG_INFO=dwarf turns it on for a debugger or profiler; changing it
# rebuilds everything.
DEBUG_INFO ?= none
# The compiler allocates much. With huge pages and larger caches in glibc's malloc it takes a tenth less time.
MALLOC := GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=1000:glibc.malloc.top_pad=67108864
# SwiftPM runs a plugin again when the environment changes, but not when a file outside Sources is added or removed.
EMBEDDED := EMBEDDED_FILES=$(firstword $(shell find Dashboard docs/guide docs/reference -type f | LC_ALL=C sort | cksum))
BUILD := env $(MALLOC) $(EMBEDDED) $(SWIFT) build -debug-info-format $(DEBUG_INFO)
RELEASE_BUILD := scripts/ordered-build.sh $(BUILD) -c release
BUILD_TESTS := timeout 4200 $(RELEASE_BUILD) --build-tests
UNIT_TESTS := python3 scripts/unit_tests.py .build/release/sluicePackageTests.xctest
DEBUG_UNIT_TESTS := python3 scripts/unit_tests.py .build/debug/sluicePackageTests.xctest
SIMULATION := .build/release/Simulation
TEST_SEEDS := 1 120
KNOWN_FAILURES := --known Tests/Simulation/known-failures.txt
SIMULATION_TESTS := test-scenarios test-simulation
# Targets that `make ci` has `make test` run before its own, one at a time.
MORE_TESTS ?=
MORE_IDLE_WORK ?=
# Without cached bytecode, each worker compiles all tests again.
PYTEST := env -u PYTHONDONTWRITEBYTECODE $(PYTHON) -m pytest
WITH_IDLE_WORK := $(PYTHON) scripts/with-idle-work.py

PREFIX ?= /usr/local
DESTDIR ?=

# Where apt has no libraft 0.22: a prefix with its include/raft.h and lib/libraft.a.
RAFT_PREFIX ?=
export RAFT_PREFIX

# Optional folders outside the repository. Their checks are reported as skipped when they are missing.
# The rule-SQL vectors (*.jsonl):
RULE_VECTORS ?=
override RULE_VECTORS := $(if $(RULE_VECTORS),$(if $(wildcard $(RULE_VECTORS)/*.jsonl),$(abspath $(RULE_VECTORS))))
export RULE_VECTORS
# The folder of the JSON Schema Test Suite that has draft7/ and draft2020-12/:
JSON_SCHEMA_SUITE ?=
override JSON_SCHEMA_SUITE := $(if $(JSON_SCHEMA_SUITE),$(if $(wildcard $(JSON_SCHEMA_SUITE)/draft7/*.json),$(abspath $(JSON_SCHEMA_SUITE))))
export JSON_SCHEMA_SUITE
# check-data and check-interface, which compare the binary with released versions:
RELEASED ?=

# The address of a broker to test instead of one that the target starts: make conformance HOST=10.0.0.5 PORT=1883 [WS_PORT=8083]
HOST ?=
PORT ?=
WS_PORT ?=

FUZZ_SECONDS ?= 20
FUZZ_SEED ?=
ROWS ?=
BENCH_ARGS ?=
SCREENSHOT_ARGS ?=
PYTEST_ARGS ?=
PYTEST_WORKERS ?= 8

SWIFT_SOURCES := Package.swift Plugins Sources Benchmarks Tests

.PHONY: setup
setup: ## install the missing Debian packages (packages.apt)
	@scripts/setup.sh build test

.PHONY: build
build: ## compile the optimised binary, .build/release/sluice
	@scripts/setup.sh build
	$(RELEASE_BUILD) --product sluice

.PHONY: run
run: build ## build and start a broker on port 1883 with the rules in rules/
	@exec $(BIN) start --config $(CONFIG)

.PHONY: install uninstall
# Under sudo an existing binary is used: root may not find Swift, and would leave its files in .build.
install: $(if $(and $(SUDO_USER),$(wildcard $(BIN))),,build) ## install bin/sluice, its man page, completions and a sample configuration under PREFIX (default /usr/local)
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

.PHONY: cluster-up cluster-down
cluster-up: build ## start three cores and a replicant on loopback (MQTT on 1883 to 1886, dashboard on 18083)
	@BIN=$(BIN) scripts/cluster.sh up

cluster-down: ## end them; their data stays in .cluster/
	@scripts/cluster.sh down

.PHONY: test-build
test-build: # one release build that the unit tests, the integration tests and the conformance suites share
	@scripts/setup.sh build test
	$(BUILD_TESTS)

.PHONY: check
check: ## run some tests in a debug build: FILTER=TopicsTests (Swift module, suite or name) or FILTER=test_jq (integration)
	@scripts/setup.sh build test
ifneq ($(filter test_%,$(FILTER)),)
	@$(MAKE) --silent $(VENV)/ready
	$(BUILD) --product sluice
	SLUICE_BIN="$(abspath .build/debug/sluice)" $(PYTEST) \
	    $(if $(findstring .py,$(FILTER)),"$$(dirname Tests/Integration/*/"$${FILTER%%::*}")/$$FILTER",Tests/Integration -k "$$FILTER") $(PYTEST_ARGS)
else
	$(BUILD) --build-tests
	$(DEBUG_UNIT_TESTS) --filter "$${FILTER:-}"
endif

.PHONY: test test-real-time test-unit test-collection test-integration test-conformance test-simulation test-scenarios
test: test-build $(VENV)/ready ## run the unit, MQTT conformance, simulation and integration tests against the optimised build
	@$(WITH_IDLE_WORK) --idle "$(MAKE) --jobs 3 --output-sync $(MORE_IDLE_WORK) $(SIMULATION_TESTS)" $(MAKE) test-real-time

# These wait for real clocks. The simulation has its own, so it can use the CPU time that they leave idle.
test-real-time:
	@$(if $(MORE_TESTS),$(MAKE) --assume-old=build $(MORE_TESTS))
	@$(MAKE) --jobs 3 --keep-going --output-sync test-unit test-conformance test-collection
	@$(MAKE) test-integration

test-unit:
	$(UNIT_TESTS) --log $(LOGS)/unit.log

# The timeouts of the simulation include the time that it waits for an idle CPU.
test-simulation:
	python3 scripts/planted-faults.py check
	timeout 3600 $(SIMULATION) 1 3 --twice $(KNOWN_FAILURES)
	timeout 3600 $(SIMULATION) $(TEST_SEEDS) $(KNOWN_FAILURES)

test-scenarios:
	printf '%s\n' Tests/Cases/Cluster/nodes/*.case | timeout 3600 xargs -n 1 $(SIMULATION) --scenario

# Compiles the integration tests once, before the workers load them.
test-collection:
	@output=$$(timeout 300 $(PYTEST) Tests/Integration --collect-only -qq) || { echo "$$output"; exit 1; }

test-integration:
	timeout 2400 $(PYTEST) Tests/Integration -n $(PYTEST_WORKERS) --dist worksteal -m 'not soak' --junitxml=$(LOGS)/integration.xml $(PYTEST_ARGS)

test-conformance:
	timeout 1200 $(PYTHON) scripts/conformance.py Tests/Conformance --minimum 100 --log-dir $(LOGS) \
	    $(if $(HOST)$(PORT),--host "$(or $(HOST),127.0.0.1)" --port "$(or $(PORT),1883)" --ws-port "$(or $(WS_PORT),0)")

.PHONY: test-browser
test-browser: build $(VENV)/ready ## run the dashboard's tests in Chromium
	@scripts/setup.sh test browser
	timeout 1800 $(PYTEST) Tests/Browser -n 3 --dist worksteal -m 'not soak' --junitxml=$(LOGS)/browser.xml $(PYTEST_ARGS)

.PHONY: screenshot
screenshot: build $(VENV)/ready ## write docs/images/dashboard.png (SCREENSHOT_ARGS='--all FOLDER' takes every screen)
	@scripts/setup.sh browser
	$(PYTHON) scripts/dashboard-screenshots.py $(SCREENSHOT_ARGS)

.PHONY: conformance
conformance: $(if $(HOST)$(PORT),,build) $(VENV)/ready ## run the MQTT conformance suite, against another broker with HOST=… PORT=…
	@$(MAKE) test-conformance

DIR ?= $(RULE_VECTORS)

.PHONY: rule-vectors
rule-vectors: test-build ## run the rule-SQL vectors in DIR; skipped without it
	RULE_VECTORS="$(abspath $(DIR))" $(UNIT_TESTS) --filter 'Rule vectors' --verbose

.PHONY: bench
bench: ## measure beside Mosquitto (ROWS="p2p-q0 …" BENCH_ARGS=--quick; ROWS=fleet also takes FLASHMQ=… BASELINE=…)
	@scripts/setup.sh build bench
	$(RELEASE_BUILD) --product sluice
ifneq ($(if $(ROWS),$(filter-out fleet%,$(ROWS)),all),)
	python3 Benchmarks/bench.py $(foreach row,$(filter-out fleet%,$(ROWS)),--only $(row)) $(BENCH_ARGS)
endif
ifneq ($(filter fleet%,$(ROWS)),)
	python3 Benchmarks/fleet-bench.py $(foreach row,$(filter fleet%,$(ROWS)),--only $(row)) $(BENCH_ARGS)
endif

.PHONY: bench-rules
bench-rules: ## measure what the evaluation of a rule costs (BENCH_ARGS=--json; `--only 'star small'`)
	@scripts/setup.sh build
	$(RELEASE_BUILD) --product RuleBench
	@$(CC) -O2 -shared -fPIC -o .build/malloc_count.so Benchmarks/malloc_count.c
	@$(CXX) -O2 -o .build/protobuf_json Benchmarks/protobuf_json.cpp -lprotobuf
	@reference=$$(.build/protobuf_json Benchmarks/RuleBench/Payloads); \
	    MALLOC_COUNT_FILE=.build/malloc_count LD_PRELOAD=.build/malloc_count.so \
	    .build/release/RuleBench --libprotobuf "$$reference" $(BENCH_ARGS)

.PHONY: bench-cluster
bench-cluster: ## measure three nodes on this machine (BENCH_ARGS='--only failover'; --list)
	@scripts/setup.sh build
	$(RELEASE_BUILD) --product sluice
	python3 Benchmarks/cluster-bench.py $(BENCH_ARGS)

.PHONY: bench-replication
bench-replication: build $(VENV)/ready ## measure replicated sessions on three cores (BASELINE=… compares with another binary)
	$(PYTHON) Benchmarks/replication-bench.py $(BENCH_ARGS)

.PHONY: bench-api
bench-api: build ## measure the REST API with 15,000 clients connected, and bulk publishing
	python3 Benchmarks/api-bench.py $(BENCH_ARGS)

.PHONY: bench-logins
bench-logins: build $(VENV)/ready ## measure logins against each database, also while it hangs (BENCH_ARGS=mysql)
	$(PYTHON) Benchmarks/login-bench.py $(BENCH_ARGS)

.PHONY: bench-archive
bench-archive: build $(VENV)/ready ## measure archiving and queries of a million rows, beside DuckDB
	$(PYTHON) Benchmarks/archive-bench.py $(BENCH_ARGS)

.PHONY: bench-waits
bench-waits: build $(VENV)/ready ## measure how long logins, joins and reloads keep a client waiting
	$(PYTHON) Benchmarks/waits.py $(BENCH_ARGS)

.PHONY: load-tools
load-tools:
	@mkdir -p .build-bench/webhooks && cp -p Benchmarks/Load/* .build-bench/webhooks
	@$(MAKE) --silent -C .build-bench/webhooks all curl_loop pq_loop mysql_loop redis_loop

.PHONY: bench-jobs
bench-jobs: build $(VENV)/ready load-tools ## measure sessions and webhooks on one node and three cores, beside NATS (BENCH_ARGS=session-paced)
	@scripts/setup.sh bench-jobs
	$(PYTHON) Benchmarks/jobs.py $(BENCH_ARGS)

.PHONY: bench-scale
bench-scale: build $(VENV)/ready load-tools ## measure each node's CPU time per row of one webhook, on 1, 3, 5 and 23 nodes
	$(PYTHON) Benchmarks/scale.py $(BENCH_ARGS)

.PHONY: bench-sizing
bench-sizing: build $(VENV)/ready load-tools ## measure three cores with up to 100,000 persistent sessions
	$(PYTHON) Benchmarks/sizing.py

.PHONY: check-counts
check-counts: build $(VENV)/ready load-tools ## compare instructions, allocations and system calls per message with the recorded ones (BENCH_ARGS=--record)
	@scripts/setup.sh test check-counts
	$(PYTHON) Benchmarks/counts.py $(BENCH_ARGS)

.PHONY: bench-webhooks
bench-webhooks: build $(VENV)/ready load-tools ## measure a webhook with default settings, beside a bare libcurl loop (BENCH_ARGS=--https)
	@scripts/setup.sh bench-webhooks
	$(PYTHON) Benchmarks/webhooks.py $(BENCH_ARGS)

.PHONY: bench-state
bench-state: build $(VENV)/ready load-tools ## measure a tumbling average of 100,000 keys, beside a batched webhook
	$(PYTHON) Benchmarks/state.py

.PHONY: bench-servers
bench-servers: build $(VENV)/ready load-tools ## measure the actions for databases, Kafka and MQTT, each beside its reference, and logins (ROWS="mysql redis influxdb")
	@scripts/setup.sh test
	$(PYTHON) Benchmarks/servers.py $(ROWS)
	$(if $(ROWS),,$(PYTHON) Benchmarks/login-bench.py)

# One seed, or the first and the last.
SEEDS ?= $(TEST_SEEDS)
TRACE ?=
UPDATE ?=

.PHONY: simulate
simulate: ## run the cluster simulation (SEEDS=7 TRACE=1 replays one history; SEEDS="100 200"; UPDATE=1 rewrites the known failures)
	@scripts/setup.sh build
	$(RELEASE_BUILD) --product Simulation
	$(SIMULATION) $(SEEDS) $(KNOWN_FAILURES) $(if $(TRACE),--trace) $(if $(UPDATE),--update)

# A copy of the package with a switch for each planted fault, and with coverage counters.
PLANTED := .build-planted/$(SIMULATION)

.PHONY: planted-build planted-faults simulation-coverage
planted-build:
	@scripts/setup.sh build
	python3 scripts/planted-faults.py prepare
	$(RELEASE_BUILD) --package-path .build-planted --product Simulation

planted-faults: planted-build ## check that the simulation catches each planted fault (FAULTS="forget-vote" selects some)
	python3 scripts/planted-faults.py run $(PLANTED) $(TEST_SEEDS) $(KNOWN_FAILURES)

simulation-coverage: planted-build ## list the branches of Sessions and Replication that no seed of CI reaches
	python3 scripts/planted-faults.py coverage $(PLANTED) $(TEST_SEEDS) $(KNOWN_FAILURES)

# The release from which `make soak` upgrades a cluster. PREVIOUS_BIN names a binary of it, and saves the build.
PREVIOUS_COMMIT := 51125ed
PREVIOUS_TREE := .build-$(PREVIOUS_COMMIT)
PREVIOUS_BIN ?= $(PREVIOUS_TREE)/.build/release/sluice

$(PREVIOUS_TREE)/.build/release/sluice:
	@scripts/setup.sh build
	mkdir -p $(PREVIOUS_TREE)
	git archive $(PREVIOUS_COMMIT) | tar -x -C $(PREVIOUS_TREE)
	$(MAKE) -C $(PREVIOUS_TREE) build

.PHONY: test-upgrade
test-upgrade: build $(VENV)/ready $(PREVIOUS_BIN) ## upgrade a cluster of release 0.3.0 node by node under load
	PREVIOUS_BIN="$(abspath $(PREVIOUS_BIN))" timeout 1200 $(PYTEST) Tests/Integration/cluster/test_rolling_upgrade.py $(PYTEST_ARGS)

# Rounds of each kind of fault that `make chaos` goes through.
ROUNDS ?= 20

.PHONY: chaos
chaos: test-build $(VENV)/ready ## kill, freeze, cut off and wipe nodes of a cluster for ROUNDS rounds (CHAOS_SEED=… repeats a run's choices)
	SLUICE_FAULT_ROUNDS=$$(( $(ROUNDS) * 2 )) $(UNIT_TESTS) --filter ConsensusTests.FaultRoundTests --verbose
	CHAOS_ROUNDS=$(ROUNDS) SESSION_RACES=$$(( $(ROUNDS) * 10 )) timeout 3000 $(PYTEST) \
	    Tests/Integration/cluster/test_cluster_faults.py Tests/Integration/cluster/test_cluster_sessions.py -s $(PYTEST_ARGS)
	CHAOS_ROUNDS=$(ROUNDS) timeout 3000 $(PYTEST) Tests/Integration/cluster/test_replication.py -k rounds -s $(PYTEST_ARGS)

.PHONY: fuzz fuzz-build fuzz-parsers fuzz-unit fuzz-binary
fuzz: test-build $(VENV)/ready ## throw mutated packets, rules and configurations at the parsers and the binary for FUZZ_SECONDS
	@$(MAKE) fuzz-parsers fuzz-unit fuzz-binary

fuzz-build:
	timeout 3600 python3 scripts/fuzz-parsers.py --build-only

fuzz-parsers:
	timeout $$(( $(FUZZ_SECONDS) * 2 + 600 )) python3 scripts/fuzz-parsers.py --seconds $(FUZZ_SECONDS)

# The long form of suites whose short form is part of the unit tests.
fuzz-unit:
	FUZZ_SECONDS=$(FUZZ_SECONDS) $(UNIT_TESTS) --filter Fuzz

fuzz-binary:
	timeout $$(( $(FUZZ_SECONDS) * 4 + 120 )) $(PYTHON) scripts/fuzz.py --seconds $(FUZZ_SECONDS) $(if $(FUZZ_SEED),--seed $(FUZZ_SEED))

.PHONY: bad-company
bad-company: build $(VENV)/ready ## measure what abusive clients cost, at full size; prints a table
	@mkdir -p $(LOGS) && rm -f $(LOGS)/bad-company.md
	BAD_COMPANY="$(abspath $(LOGS))/bad-company.md" timeout 3000 $(PYTEST) Tests/Integration/load/test_bad_company.py $(PYTEST_ARGS)
	@cat $(LOGS)/bad-company.md

.PHONY: durability
durability: test-build $(VENV)/ready ## 100 kills under load of each kind, and the queues of 10,000 absent sessions; prints the figures
	DURABILITY_ROUNDS=100 OFFLINE_SESSIONS=10000 timeout 3000 $(PYTEST) Tests/Integration/durability/test_durability.py \
	    -k 'kills_lose_nothing or do_not_fill_the_memory' -s $(PYTEST_ARGS)

.PHONY: sanitize
SANITIZER ?= thread
# As on macOS: Swift's runtime is not built for the sanitizer, so that what it frees after a last release would look like a race.
sanitize: export TSAN_OPTIONS := ignore_interceptors_accesses=1 ignore_noninstrumented_modules=1 suppressions=$(CURDIR)/scripts/races.supp
# What is freed is kept for a while to catch later uses: little of it, since the tests bound the memory.
sanitize: export ASAN_OPTIONS := quarantine_size_mb=16
sanitize: export LSAN_OPTIONS := print_suppressions=0:suppressions=$(CURDIR)/scripts/leaks.supp
sanitize: $(VENV)/ready ## minutes of churn, changes under load and some kills against a binary built with SANITIZER=thread or address
	@scripts/setup.sh build test
	$(SWIFT) build --sanitize $(SANITIZER) --scratch-path .build-$(SANITIZER) --product sluice
	"$$(dirname "$$(readlink -f "$$(command -v $(SWIFT))")")/clang" -O1 -shared -fPIC -o .build-$(SANITIZER)/mutex.so scripts/tsan_mutex.c
	SLUICE_BIN="$(abspath .build-$(SANITIZER)/debug/sluice)" CHURN_SECONDS=60 CHURN_COPIES=5 DURABILITY_ROUNDS=3 \
	    $(if $(filter thread,$(SANITIZER)),LD_PRELOAD="$(abspath .build-$(SANITIZER)/mutex.so)") timeout 1200 \
	    $(PYTEST) Tests/Integration/load/test_bad_company.py Tests/Integration/durability/test_durability.py Tests/Integration/load/test_changes_under_load.py \
	    -k 'come_and_go or fights or kills' $(PYTEST_ARGS)

.PHONY: rules-test
rules-test: build ## check the rule files in rules/ and run their inline tests
	$(BIN) rules check rules/
	$(BIN) rules test rules/

.PHONY: functions-page
functions-page: build ## write docs/reference/functions.md, the page of the rule language's functions
	$(BIN) rules functions --markdown > docs/reference/functions.md

.PHONY: config-page
config-page: build ## write docs/reference/config.md, the page of the configuration's keys
	$(BIN) config reference --markdown > docs/reference/config.md

.PHONY: commands-page
commands-page: build ## write docs/reference/commands.md, the page of the commands and their options
	python3 scripts/commands-page.py $(BIN) > docs/reference/commands.md

.PHONY: action-keys-page
action-keys-page: build ## write docs/reference/action-keys.md, the page of the keys of actions, connectors and sources
	python3 scripts/action-keys-page.py $(BIN) > docs/reference/action-keys.md

.PHONY: conformance-page
conformance-page: ## write docs/conformance.md: MQTT's statements, the code and the tests that bear their numbers
	@python3 scripts/conformance-page.py

.PHONY: check-imports
check-imports: ## compare the imports in the sources with the arrows in Package.swift, and check the order of Broker's folders
	@SWIFT="$(SWIFT)" python3 scripts/check-imports.py
	@python3 scripts/check-folders.py

.PHONY: format-check
format-check: ## say what `make format` would change
	@swift format lint --strict --parallel --recursive $(SWIFT_SOURCES)

.PHONY: format
format: ## rewrite the Swift sources in the house style
	@swift format format --in-place --parallel --recursive $(SWIFT_SOURCES)

.PHONY: lint
lint: $(VENV)/ready ## run ruff, mypy, shellcheck, eslint and tsc
	@scripts/setup.sh lint
	@scripts/lint.sh $(VENV)

.PHONY: check-consumer
check-consumer: ## build a package that depends on RuleEngine by version
	@scripts/setup.sh build
	@scripts/check-consumer.sh

.PHONY: check-released released-data released-interface
check-released: build ## check that released versions' data opens and their interface works (RELEASED=folder)
	@$(MAKE) --jobs 2 --output-sync released-data released-interface

released-data released-interface: released-%:
	@if [[ -n "$(RELEASED)" && -x "$(RELEASED)/check-$*" ]]; then \
	    SLUICE="$(abspath $(BIN))" SLUICE_SOURCE="$(CURDIR)" timeout 1800 "$(RELEASED)/check-$*" | sed 's/^/check-$*: /'; \
	else echo "check-$*: skipped, RELEASED names no folder that has it"; fi

.PHONY: ci ci-build ci-source-checks
ci: ## what CI runs: lint, imports, format, tests, browser tests, the demo rules, compatibility and a short fuzz
	@rm -rf $(LOGS)
	@scripts/setup.sh build
	@$(MAKE) --jobs 2 ci-build ci-source-checks
	@$(MAKE) --assume-old=test-build test MORE_TESTS='rules-test check-released test-browser' MORE_IDLE_WORK=fuzz-build
	@$(MAKE) --jobs 2 --keep-going --output-sync fuzz-parsers fuzz-binary FUZZ_SECONDS=10
	@python3 scripts/ci-summary.py $(LOGS)

# The build leaves a core idle for minutes, which the linters use. Of these two targets, only one runs apt and only
# one writes to .build.
ci-build:
	$(BUILD_TESTS)

ci-source-checks:
	@scripts/setup.sh test lint browser
	@$(MAKE) $(VENV)/ready check-imports
	@nice -n 19 $(MAKE) lint format-check
	@python3 scripts/conformance-page.py --check

.PHONY: debian-13
debian-13: ## run `make run` and `make test` on HEAD in a new Debian 13 root (needs root)
	@scripts/setup.sh debian-13
	scripts/debian-root.sh trixie

SOAK_PARTS := soak-integration soak-browser test-upgrade chaos durability check-counts soak-fuzz soak-seeds \
    simulation-coverage planted-faults soak-debug check-consumer sanitize-thread sanitize-address debian-13
PARTS ?= $(SOAK_PARTS)
RESUME ?=
SOAK_SEEDS ?= 5000
SOAK_RESULTS ?= .build-soak
SOAK_RUN := $(PYTHON) scripts/soak.py run $(SOAK_RESULTS) $(if $(RESUME),--resume)

# The seeds have a clock of their own, so they use the CPU time that the other parts leave idle.
.PHONY: soak soak-integration soak-browser soak-seeds soak-fuzz soak-debug sanitize-thread sanitize-address
soak: test-build $(VENV)/ready ## the long runs, for hours, and a table of their results (PARTS="chaos soak-fuzz"; RESUME=1 skips those that passed)
	@$(WITH_IDLE_WORK) --idle "$(SOAK_RUN) $(filter soak-seeds,$(PARTS))" $(SOAK_RUN) $(filter-out soak-seeds,$(PARTS))
	@$(PYTHON) scripts/soak.py report $(SOAK_RESULTS) $(PARTS)

soak-integration:
	@scripts/setup.sh install image-root image package
	@scripts/fetch-server.sh minio
	@scripts/fetch-server.sh mysql
	SOAK=1 MYSQL_PREFIX="$(CURDIR)/.deps/mysql" timeout 7200 $(PYTEST) Tests/Integration -n 6 --dist worksteal $(PYTEST_ARGS)

soak-browser:
	@scripts/setup.sh browser
	timeout 1200 $(PYTEST) Tests/Browser -m soak -s

soak-seeds:
	first=$$(date +%s)000; $(SIMULATION) $$first $$((first + $(SOAK_SEEDS) - 1)) $(KNOWN_FAILURES) --new-seeds

soak-fuzz:
	@$(MAKE) fuzz FUZZ_SECONDS=300

soak-debug:
	@$(MAKE) check FILTER=

sanitize-thread sanitize-address: sanitize-%:
	@$(MAKE) sanitize SANITIZER=$*

.PHONY: clean
clean: ## remove what was built and what the broker stored in data/
	rm -rf .build .build-* $(VENV) data

.PHONY: help
help: ## this list
	@echo "make TARGET, with one of:"
	@sed -nE 's/^([a-z0-9-]+):[^#]*## (.*)/\1|\2/p' $(firstword $(MAKEFILE_LIST)) | while IFS='|' read -r t d; do printf '  %-16s %s\n' "$$t" "$$d"; done

# The stamp is written last, so that an interrupted installation is done again.
$(VENV)/ready: Tests/Integration/requirements.txt Tests/Browser/requirements.txt scripts/requirements.txt \
    Tests/Integration/requirements-monitor.txt
	@scripts/setup.sh test
	rm -rf $(VENV)
	python3 -m venv $(VENV)
	timeout 600 $(VENV)/bin/pip install --quiet --disable-pip-version-check $(addprefix -r ,$(filter %/requirements.txt,$^))
	python3 -m venv $(VENV)/monitor
	timeout 600 $(VENV)/monitor/bin/pip install --quiet --disable-pip-version-check -r $(filter %-monitor.txt,$^)
	@touch $@
