##@ Testing

LOGS := .build-logs
PARTS_RUNNER := $(PYTHON) scripts/parts.py
TEST_BUNDLE := .build/debug/sluicePackageTests.xctest
UNIT_TESTS := python3 scripts/unit_tests.py $(TEST_BUNDLE)
# Without cached bytecode, each worker compiles all tests again.
PYTEST := env -u PYTHONDONTWRITEBYTECODE $(PYTHON) -m pytest
PYTEST_ARGS ?=
PYTEST_WORKERS ?= 8
ON_QUICK_BIN := SLUICE_BIN="$(abspath $(QUICK_BIN))"

SIMULATION := .build/release/Simulation
QUICK_SIMULATION := .build/debug/Simulation
SCENARIOS := Tests/Cases/Cluster/nodes
TEST_SEEDS := 1 40 --listed
KNOWN_FAILURES := --known Tests/Simulation/known-failures.txt

# Optional folders outside the repository. Their checks are reported as skipped when they are missing.
# `make ci` accepts those skips only for the variables that are not set at all.
UNSET_FOLDERS := $(foreach name,RULE_VECTORS JSON_SCHEMA_SUITE RELEASED,$(if $($(name)),,$(name)))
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
# Their checks that a deliberate break makes fail.
EXEMPTIONS := Tests/released-exemptions.txt

# The address of a broker to test instead of one that the target starts: make conformance HOST=10.0.0.5 PORT=1883 [WS_PORT=8083]
HOST ?=
PORT ?=
WS_PORT ?=

.PHONY: test-build setup-all
test-build:
	@scripts/setup.sh build test
	@$(QUICK_BUILD) --build-tests

setup-all: $(VENV)/ready ## install the databases, the browser and the other tools of `make test-all`
	@scripts/setup.sh test servers browser

.PHONY: check
check: ## run some tests on the quick build: FILTER=TopicsTests (Swift module, suite or name) or FILTER=test_jq (process tests)
ifneq ($(filter test_%,$(FILTER)),)
	@$(MAKE) --silent quick-build $(VENV)/ready
	@$(ON_QUICK_BIN) $(PYTEST) \
	    $(if $(findstring .py,$(FILTER)),"$$(dirname Tests/Integration/*/"$${FILTER%%::*}")/$$FILTER",Tests/Integration -k "$$FILTER") $(PYTEST_ARGS)
else
	@$(MAKE) test-build
	@$(UNIT_TESTS) --filter "$${FILTER:-}"
endif

BASE ?=
ROUNDS ?= 20

.PHONY: test-changed
test-changed: test-build $(VENV)/ready ## run the new and changed tests 20 times under load (BASE=commit, ROUNDS=5)
	@$(ON_QUICK_BIN) $(PYTHON) scripts/repeat-tests.py $(TEST_BUNDLE) --base "$(BASE)" --rounds "$(ROUNDS)"

# The parts of a run build nothing. The simulation has a clock of its own, so it uses the CPU time that the others leave idle.

.PHONY: test test-unit test-conformance test-smoke smoke-scenarios smoke-seeds
test: test-build $(VENV)/base ## run the unit and conformance tests, and the main process tests and simulations, on the quick build
	@$(ON_QUICK_BIN) $(PARTS_RUNNER) $(LOGS) test-unit test-conformance test-smoke --idle smoke-seeds smoke-scenarios

test-unit:
	$(UNIT_TESTS)

test-conformance:
	timeout 1200 $(PYTHON) scripts/conformance.py Tests/Conformance --minimum 100 --log-dir $(LOGS) \
	    $(if $(HOST)$(PORT),--host "$(or $(HOST),127.0.0.1)" --port "$(or $(PORT),1883)" --ws-port "$(or $(WS_PORT),0)")

test-smoke:
	$(ON_QUICK_BIN) timeout 1200 $(PYTEST) -n $(PYTEST_WORKERS) -m 'not soak' --junitxml=$(LOGS)/smoke.xml $(PYTEST_ARGS) \
	    $$(sed -n 's|^[a-z]|Tests/Integration/&|p' Tests/Integration/smoke.txt)

smoke-scenarios:
	timeout 1800 scripts/scenarios.sh $(QUICK_SIMULATION) $(SCENARIOS)/{leader-dies,leader-leaves,wills-of-a-dead-leader}.case \
	    $(SCENARIOS)/{offline-session-outlives-its-core,recovery-keeps-the-sessions,unfit-leader-has-a-stalled-disk}.case

smoke-seeds:
	timeout 1800 $(QUICK_SIMULATION) 4 5 $(KNOWN_FAILURES)

.PHONY: test-all test-integration test-dashboard test-simulation test-scenarios
test-all: build-all setup-all ## run all process tests on the optimised build, with real databases, a browser and the simulation
	@$(PARTS_RUNNER) $(LOGS) test-conformance test-integration test-dashboard test-released --idle test-scenarios test-simulation

# The collection compiles the tests once, before the workers load them.
test-integration:
	@output=$$(timeout 300 $(PYTEST) Tests/Integration --collect-only -qq) || { echo "$$output"; exit 1; }
	timeout 2400 $(PYTEST) Tests/Integration -n $(PYTEST_WORKERS) -m 'not soak' --junitxml=$(LOGS)/integration.xml $(PYTEST_ARGS)

test-dashboard:
	timeout 1800 $(PYTEST) Tests/Browser -n 3 --dist worksteal -m 'not soak' --junitxml=$(LOGS)/browser.xml $(PYTEST_ARGS)

# These timeouts include the time that the simulation waits for an idle CPU.
test-simulation:
	python3 scripts/planted-faults.py check
	timeout 3600 $(SIMULATION) 1 2 --twice $(KNOWN_FAILURES)
	timeout 3600 $(SIMULATION) $(TEST_SEEDS) $(KNOWN_FAILURES)

test-scenarios:
	timeout 3600 scripts/scenarios.sh $(SIMULATION) $(SCENARIOS)/*.case

.PHONY: test-costs
test-costs: $(VENV)/base ## rank the process tests of the last `make test-all` by CPU time (UPDATE=1 records their weights)
	@$(PYTHON) scripts/test-costs.py $(LOGS)/integration.xml $(if $(UPDATE),--record)

.PHONY: test-browser
test-browser: build $(VENV)/ready ## run the dashboard's tests in Chromium
	@scripts/setup.sh test servers browser
	@$(MAKE) test-dashboard

.PHONY: conformance
conformance: $(if $(HOST)$(PORT),,build) $(VENV)/base ## run the MQTT conformance suite, against another broker with HOST=… PORT=…
	@$(MAKE) test-conformance

DIR ?= $(RULE_VECTORS)

.PHONY: rule-vectors
rule-vectors: test-build ## run the rule-SQL vectors in DIR; skipped without it
	RULE_VECTORS="$(abspath $(DIR))" $(UNIT_TESTS) --filter 'Rule vectors' --verbose

# One seed, or the first and the last.
SEEDS ?= $(TEST_SEEDS)
TRACE ?=
UPDATE ?=

.PHONY: simulate
simulate: ## run the cluster simulation (SEEDS=7 TRACE=1 replays one history; SEEDS="100 200"; UPDATE=1 rewrites the known failures)
	@scripts/setup.sh build
	$(RELEASE_BUILD) --product Simulation
	$(SIMULATION) $(SEEDS) $(KNOWN_FAILURES) $(if $(TRACE),--trace) $(if $(UPDATE),--update)

.PHONY: rules-test
rules-test: current-build ## check the rule files in rules/ and run their inline tests
	$(CURRENT_BIN) rules check rules/
	$(CURRENT_BIN) rules test rules/

.PHONY: check-released test-released released-data released-interface
check-released: build ## check that released versions' data opens and their interface works (RELEASED=folder)
	@$(MAKE) test-released

test-released:
	@$(MAKE) --jobs 2 --keep-going --output-sync released-data released-interface

released-data released-interface: released-%:
	@if [[ -n "$(RELEASED)" && -x "$(RELEASED)/check-$*" ]]; then \
	    SLUICE="$(abspath $(BIN))" SLUICE_SOURCE="$(CURDIR)" EXEMPT="$(abspath $(EXEMPTIONS))" \
	        timeout 1800 "$(RELEASED)/check-$*" $(RELEASED_ARGS) | sed 's/^/check-$*: /'; \
	else echo "check-$*: skipped, RELEASED names no folder that has it"; fi

.PHONY: ci ci-source-checks
ci: ## what CI runs: `make test`, the checks of the sources, and `make test-all`; fails on an unexpected skip
	@$(MAKE) test
	@$(MAKE) --jobs 2 build-all ci-source-checks
	@$(MAKE) test-all
	@python3 scripts/check-skips.py $(LOGS) Tests/expected-skips.txt --unset $(UNSET_FOLDERS)

# The optimised build leaves a CPU idle at times, which these use. They do not write to .build.
ci-source-checks: setup-all
	@nice -n 19 $(MAKE) check-imports lint format-check
	@python3 scripts/conformance-page.py --check
