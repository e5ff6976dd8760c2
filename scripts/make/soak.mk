##@ Long runs

SOAK_PARTS := soak-integration soak-browser soak-released durability check-counts soak-unit soak-fuzz test-upgrade \
    soak-systemd sanitize-thread sanitize-address debian-13
# These have no deadlines, so they use the CPU time that the others leave idle.
IDLE_PARTS := planted-faults simulation-coverage soak-seeds check-consumer
PARTS ?= $(SOAK_PARTS) $(IDLE_PARTS)
RESUME ?=
SOAK_SEEDS ?= 100
SOAK_RESULTS ?= .build-soak
SYSTEMD_TESTS := Tests/Integration/installation/test_systemd.py
# For a binary that is built once: whole modules without optimisation compile fastest, but not incrementally.
ONE_TIME_BUILD := $(SWIFT_BUILD) -c release -Xswiftc -Onone -Xswiftc -no-emit-module-separately-wmo --product sluice

.PHONY: soak soak-unit soak-integration soak-browser soak-released soak-seeds soak-fuzz sanitize-thread sanitize-address
soak: test-build build-all setup-all ## all long runs, and a table of their results (PARTS="soak-unit soak-fuzz"; RESUME=1 skips those that passed)
	@$(PARTS_RUNNER) $(SOAK_RESULTS) $(if $(RESUME),--resume) $(filter-out $(IDLE_PARTS),$(PARTS)) --idle $(filter $(IDLE_PARTS),$(PARTS))

soak-unit:
	SOAK=1 FUZZ_SECONDS=$(FUZZ_SECONDS) SLUICE_FAULT_ROUNDS=40 $(UNIT_TESTS)

soak-integration:
	@scripts/setup.sh install image-root image package soak-integration
	@scripts/fetch-server.sh minio
	@scripts/fetch-server.sh mysql
	@scripts/fetch-server.sh seaweedfs
	@scripts/fetch-server.sh valkey
	SOAK=1 MYSQL_PREFIX="$(CURDIR)/.deps/mysql" timeout 7200 $(PYTEST) -n $(PYTEST_WORKERS) --dist worksteal $(PYTEST_ARGS) \
	    --junitxml=$(SOAK_RESULTS)/integration.xml --soak-only Tests/Integration --ignore $(SYSTEMD_TESTS)

soak-browser:
	@scripts/setup.sh browser
	timeout 1200 $(PYTEST) Tests/Browser -m soak -s

soak-seeds:
	first=$$(date +%s)000; $(SIMULATION) $$first $$((first + $(SOAK_SEEDS) - 1)) $(KNOWN_FAILURES)

soak-fuzz:
	@$(MAKE) --jobs 2 --keep-going --output-sync fuzz-parsers fuzz-binary FUZZ_SECONDS=120

soak-released:
	@$(MAKE) released-data RELEASED_ARGS=--all

sanitize-thread sanitize-address: sanitize-%:
	@$(MAKE) sanitize SANITIZER=$*

# A copy of the package with a switch for each planted fault, and with coverage counters.
PLANTED := .build-planted/$(SIMULATION)
PLANTED_SEEDS := 1 120

.PHONY: planted-build planted-faults simulation-coverage
planted-build:
	@scripts/setup.sh build
	python3 scripts/planted-faults.py prepare
	$(RELEASE_BUILD) --package-path .build-planted --product Simulation

planted-faults: planted-build ## check that the simulation catches each planted fault (FAULTS="forget-vote" selects some)
	python3 scripts/planted-faults.py run $(PLANTED) $(PLANTED_SEEDS) $(KNOWN_FAILURES)

simulation-coverage: planted-build ## list the branches of Sessions and Replication that no fixed seed reaches
	python3 scripts/planted-faults.py coverage $(PLANTED) $(PLANTED_SEEDS) $(KNOWN_FAILURES)

# The release from which `make soak` upgrades a cluster. PREVIOUS_BIN names a binary of it, and saves the build.
PREVIOUS_COMMIT := 17ae1057
PREVIOUS_TREE := .build-$(PREVIOUS_COMMIT)
PREVIOUS_BIN ?= $(PREVIOUS_TREE)/.build/release/sluice

$(PREVIOUS_TREE)/.build/release/sluice:
	@scripts/setup.sh build
	mkdir -p $(PREVIOUS_TREE)
	git archive $(PREVIOUS_COMMIT) | tar -x -C $(PREVIOUS_TREE)
	ln -sfn ../.deps $(PREVIOUS_TREE)/.deps
	$(ONE_TIME_BUILD) --package-path $(PREVIOUS_TREE) -debug-info-format none

.PHONY: test-upgrade
test-upgrade: build setup-all $(PREVIOUS_BIN) ## upgrade a cluster of release 0.5.0 node by node under load
	PREVIOUS_BIN="$(abspath $(PREVIOUS_BIN))" timeout 1200 $(PYTEST) Tests/Integration/cluster/test_rolling_upgrade.py $(PYTEST_ARGS)

# Rounds of each kind of fault that `make chaos` goes through.
ROUNDS ?= 20

.PHONY: chaos
chaos: test-build build setup-all ## kill, freeze, cut off and wipe nodes of a cluster for ROUNDS rounds (CHAOS_SEED=… repeats a run's choices)
	SOAK=1 SLUICE_FAULT_ROUNDS=$$(( $(ROUNDS) * 2 )) $(UNIT_TESTS) --filter ConsensusTests.FaultRoundTests --verbose
	CHAOS_ROUNDS=$(ROUNDS) SESSION_RACES=$$(( $(ROUNDS) * 10 )) timeout 3000 $(PYTEST) \
	    Tests/Integration/cluster/test_cluster_faults.py Tests/Integration/cluster/test_cluster_sessions.py -s $(PYTEST_ARGS)
	CHAOS_ROUNDS=$(ROUNDS) timeout 3000 $(PYTEST) Tests/Integration/cluster/test_replication.py -k rounds -s $(PYTEST_ARGS)

FUZZ_SECONDS ?= 20
FUZZ_SEED ?=

.PHONY: fuzz fuzz-parsers fuzz-unit fuzz-binary
fuzz: test-build build $(VENV)/ready ## throw mutated packets, rules and configurations at the parsers and the binary for FUZZ_SECONDS
	@$(MAKE) fuzz-parsers fuzz-unit fuzz-binary

fuzz-parsers:
	timeout $$(( $(FUZZ_SECONDS) * 2 + 600 )) python3 scripts/fuzz-parsers.py --seconds $(FUZZ_SECONDS)

# The long form of suites whose short form is part of the unit tests.
fuzz-unit:
	SOAK=1 FUZZ_SECONDS=$(FUZZ_SECONDS) $(UNIT_TESTS) --filter Fuzz

fuzz-binary:
	timeout $$(( $(FUZZ_SECONDS) * 4 + 120 )) $(PYTHON) scripts/fuzz.py --seconds $(FUZZ_SECONDS) $(if $(FUZZ_SEED),--seed $(FUZZ_SEED))

.PHONY: durability
durability: build $(VENV)/ready ## 100 kills under load of each kind, and the queues of 10,000 offline sessions; prints the results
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
	$(ONE_TIME_BUILD) -Xswiftc -enforce-exclusivity=checked --sanitize $(SANITIZER) --scratch-path .build-$(SANITIZER)
	"$$(dirname "$$(readlink -f "$$(command -v $(SWIFT))")")/clang" -O1 -shared -fPIC -o .build-$(SANITIZER)/mutex.so scripts/tsan_mutex.c
	SLUICE_BIN="$(abspath .build-$(SANITIZER)/release/sluice)" SANITIZER=$(SANITIZER) CHURN_SECONDS=60 CHURN_COPIES=5 DURABILITY_ROUNDS=3 \
	    $(if $(filter thread,$(SANITIZER)),LD_PRELOAD="$(abspath .build-$(SANITIZER)/mutex.so)") timeout 1200 \
	    $(PYTEST) Tests/Integration/load/test_bad_company.py Tests/Integration/durability/test_durability.py Tests/Integration/load/test_changes_under_load.py \
	    -k 'come_and_go or fights or kills' $(PYTEST_ARGS)

.PHONY: check-consumer
check-consumer: ## build a package that depends on RuleEngine by version
	@scripts/setup.sh build
	@scripts/check-consumer.sh

.PHONY: soak-systemd
soak-systemd: build $(VENV)/ready ## install a cluster under real systemd, and replace each server by the manual (needs root)
	@scripts/setup.sh install soak-systemd
	scripts/systemd-root.sh
	timeout 3000 $(PYTEST) $(SYSTEMD_TESTS) $(PYTEST_ARGS)

.PHONY: debian-13
debian-13: ## run `make run` and `make test` on HEAD in a new Debian 13 root (needs root)
	@scripts/setup.sh debian-13
	scripts/debian-root.sh trixie
