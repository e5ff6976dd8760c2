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

# Where the conformance suites and the load generator are. Both are optional: what is not there is skipped, and said so.
CONFORMANCE ?= ../shared/conformance
BENCH ?= ../shared/bench
# The address of a broker to test instead of one that the target starts: make conformance HOST=10.0.0.5 PORT=1883 [WS_PORT=8083]
HOST ?=
PORT ?=
WS_PORT ?=
# The least share, in percent, of the MQTT suite that must pass; the rule vectors' shares stand in their own tests.
MQTT_MINIMUM := 100

FUZZ_SECONDS ?= 20
FUZZ_SEED ?=
ROWS ?=
BENCH_ARGS ?=
PYTEST_ARGS ?=
PYTEST_WORKERS ?= 2

SWIFT_SOURCES := Package.swift Sources Benchmarks Tests

.PHONY: setup
setup: ## install the missing Debian packages (packages.apt)
	@scripts/setup.sh build test

.PHONY: build
build: ## compile the optimised binary, .build/release/sluice
	@scripts/setup.sh build
	$(SWIFT) build -c release --product sluice

.PHONY: run
run: build ## build and start a broker on port 1883 with the rules in rules/
	@exec $(BIN) start --config $(CONFIG)

.PHONY: package
package: build ## make a Debian package, .build/sluice_VERSION_ARCH.deb: for machines without Swift
	@scripts/setup.sh package
	@scripts/package.sh $(BIN) .build

.PHONY: cluster-up cluster-down
cluster-up: build ## start three cores and a replicant on loopback (MQTT on 1883 to 1886)
	@BIN=$(BIN) scripts/cluster.sh up

cluster-down: ## end them; their data stays in .cluster/
	@scripts/cluster.sh down

.PHONY: test-build
test-build: # one release build that the unit tests, the integration tests and the conformance suites share
	@scripts/setup.sh build test
	timeout 4200 $(SWIFT) build -c release --build-tests

.PHONY: test
test: test-build $(VENV)/ready ## run all tests: unit, then integration against the real binary
	@mkdir -p $(LOGS)
	timeout 1200 $(SWIFT) test -c release --skip-build --no-parallel 2>&1 | tee $(LOGS)/unit.log \
	    || { echo "Of $(LOGS)/unit.log:"; grep -a 'recorded an issue' $(LOGS)/unit.log | cut -c 1-250 | tail -8; exit 1; }
	timeout 2400 $(PYTHON) -m pytest Tests/Integration -n $(PYTEST_WORKERS) --junitxml=$(LOGS)/integration.xml $(PYTEST_ARGS)

.PHONY: conformance
ifeq ($(wildcard $(CONFORMANCE)/.),)
conformance: # (described below)
	@echo "conformance: skipped, there is no folder $(CONFORMANCE) (make conformance CONFORMANCE=…)"
else
conformance: rule-vectors $(VENV)/ready ## run the MQTT and rule-SQL suites of CONFORMANCE (default ../shared/conformance), if they are there
	@mkdir -p $(LOGS)
	timeout 1200 $(PYTHON) scripts/conformance.py "$(CONFORMANCE)/mqtt" --minimum $(MQTT_MINIMUM) \
	    --log-dir $(LOGS) $(if $(HOST)$(PORT),--host "$(or $(HOST),127.0.0.1)" --port "$(or $(PORT),1883)" --ws-port "$(or $(WS_PORT),0)")
endif

# The folder with the cases of the rule language: make rule-vectors DIR=…
DIR ?= $(CONFORMANCE)/rule-sql

.PHONY: rule-vectors
ifeq ($(wildcard $(DIR)/*.jsonl),)
rule-vectors: # (described below)
	@echo "rule-vectors: skipped, there are no cases in $(DIR) (make rule-vectors DIR=…)"
else
rule-vectors: test-build ## run the cases of the rule language in DIR (default: those of CONFORMANCE), if they are there
	@mkdir -p $(LOGS)
	RULE_VECTORS="$(abspath $(DIR))" timeout 600 \
	    $(SWIFT) test -c release --skip-build --filter 'Rule vectors' 2>&1 | tee $(LOGS)/rule-sql.log
endif

.PHONY: bench
ifeq ($(wildcard $(BENCH)/mqttload.c),)
bench: # (described below)
	@echo "bench: skipped, the load generator is not there: no $(BENCH)/mqttload.c (make bench BENCH=…)"
else
bench: ## measure beside Mosquitto with the generator in BENCH (ROWS="p2p-q0 …" BENCH_ARGS=--quick)
	@scripts/setup.sh build bench
	$(SWIFT) build -c release --product sluice
	python3 scripts/bench.py --generator "$(BENCH)" $(foreach row,$(ROWS),--only $(row)) $(BENCH_ARGS)
endif

.PHONY: bench-rules
bench-rules: ## measure what the evaluation of a rule costs (BENCH_ARGS=--json; `--only 'star small'`)
	@scripts/setup.sh build
	$(SWIFT) build -c release --product RuleBench
	@$(CC) -O2 -shared -fPIC -o .build/malloc_count.so scripts/malloc_count.c
	@MALLOC_COUNT_FILE=.build/malloc_count LD_PRELOAD=.build/malloc_count.so .build/release/RuleBench $(BENCH_ARGS)

.PHONY: bench-cluster
bench-cluster: ## measure three nodes on this machine (BENCH_ARGS='--only failover'; --list)
	@scripts/setup.sh build
	$(SWIFT) build -c release --product sluice
	python3 scripts/cluster-bench.py $(BENCH_ARGS)

# Rounds of each kind of fault that `make chaos` goes through.
ROUNDS ?= 20

.PHONY: chaos
chaos: test-build $(VENV)/ready ## kill, freeze, cut off and wipe nodes of a cluster for ROUNDS rounds (CHAOS_SEED=… repeats a run's choices)
	SLUICE_FAULT_ROUNDS=$$(( $(ROUNDS) * 2 )) timeout 600 \
	    $(SWIFT) test -c release --skip-build --no-parallel --filter ConsensusTests.FaultRoundTests
	CHAOS_ROUNDS=$(ROUNDS) SESSION_RACES=$$(( $(ROUNDS) * 10 )) timeout 3000 $(PYTHON) -m pytest \
	    Tests/Integration/test_cluster_faults.py Tests/Integration/test_cluster_sessions.py -s $(PYTEST_ARGS)

.PHONY: fuzz
fuzz: test-build $(VENV)/ready ## throw mutated packets, rules and configurations at the parsers and the binary for FUZZ_SECONDS
	timeout $$(( $(FUZZ_SECONDS) * 2 + 600 )) python3 scripts/fuzz-parsers.py --seconds $(FUZZ_SECONDS)
	FUZZ_SECONDS=$(FUZZ_SECONDS) timeout $$(( $(FUZZ_SECONDS) * 10 + 300 )) $(SWIFT) test -c release --skip-build --filter Fuzz
	timeout $$(( $(FUZZ_SECONDS) * 4 + 120 )) $(PYTHON) scripts/fuzz.py --seconds $(FUZZ_SECONDS) $(if $(FUZZ_SEED),--seed $(FUZZ_SEED))

.PHONY: bad-company
bad-company: build $(VENV)/ready ## measure what hostile clients cost, at full size; prints the table of docs/benchmarks.md
	@mkdir -p $(LOGS) && rm -f $(LOGS)/bad-company.md
	BAD_COMPANY="$(abspath $(LOGS))/bad-company.md" timeout 3000 $(PYTHON) -m pytest Tests/Integration/test_bad_company.py $(PYTEST_ARGS)
	@cat $(LOGS)/bad-company.md

.PHONY: durability
durability: test-build $(VENV)/ready ## 100 kills under load of each kind, and the queues of 10,000 absent sessions; prints the figures
	DURABILITY_ROUNDS=100 OFFLINE_SESSIONS=10000 timeout 3000 $(PYTHON) -m pytest Tests/Integration/test_durability.py \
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
	SLUICE_BIN="$(abspath .build-$(SANITIZER)/debug/sluice)" CHURN_SECONDS=60 DURABILITY_ROUNDS=3 \
	    $(if $(filter thread,$(SANITIZER)),LD_PRELOAD="$(abspath .build-$(SANITIZER)/mutex.so)") timeout 1200 \
	    $(PYTHON) -m pytest Tests/Integration/test_bad_company.py Tests/Integration/test_durability.py Tests/Integration/test_changes_under_load.py \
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

.PHONY: conformance-page
conformance-page: ## write docs/conformance.md: MQTT's statements, the code and the tests that bear their numbers
	@python3 scripts/conformance-page.py

.PHONY: check-imports
check-imports: ## compare the imports in the sources with the arrows in Package.swift
	@SWIFT="$(SWIFT)" python3 scripts/check-imports.py

.PHONY: format-check
format-check: ## say what `make format` would change
	@swift format lint --strict --parallel --recursive $(SWIFT_SOURCES)

.PHONY: format
format: ## rewrite the Swift sources in the house style
	@swift format format --in-place --parallel --recursive $(SWIFT_SOURCES)

.PHONY: ci
ci: ## everything: imports, format, build, tests, rules, cluster faults, conformance, a short fuzz
	@rm -rf $(LOGS)
	@$(MAKE) setup
	@$(MAKE) check-imports
	@$(MAKE) format-check
	@python3 scripts/conformance-page.py --check
	@$(MAKE) test
	$(BIN) rules check rules/
	$(BIN) rules test rules/
	@$(MAKE) chaos
	@$(MAKE) conformance
	@$(MAKE) fuzz FUZZ_SECONDS=10
	@python3 scripts/ci-summary.py $(LOGS)

.PHONY: clean
clean: ## remove what was built and what the broker stored in data/
	rm -rf .build .build-* $(VENV) data

.PHONY: help
help: ## this list
	@echo "make TARGET, with one of:"
	@sed -nE 's/^([a-z-]+):[^#]*## (.*)/\1|\2/p' $(firstword $(MAKEFILE_LIST)) | while IFS='|' read -r t d; do printf '  %-14s %s\n' "$$t" "$$d"; done

# The stamp is written last, so that an interrupted installation is done again.
$(VENV)/ready: Tests/Integration/requirements.txt
	@scripts/setup.sh test
	rm -rf $(VENV)
	python3 -m venv $(VENV)
	timeout 600 $(VENV)/bin/pip install --quiet --disable-pip-version-check -r $<
	@touch $@
