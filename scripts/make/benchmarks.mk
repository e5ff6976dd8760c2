##@ Benchmarks, on the optimised build

ROWS ?=
BENCH_ARGS ?=

.PHONY: bench
bench: build ## measure beside Mosquitto (ROWS="p2p-q0 …" BENCH_ARGS=--quick; ROWS=fleet also takes FLASHMQ=… BASELINE=…)
	@scripts/setup.sh bench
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
bench-cluster: build ## measure three nodes on this machine (BENCH_ARGS='--only failover'; --list)
	python3 Benchmarks/cluster-bench.py $(BENCH_ARGS)

.PHONY: bench-replication
bench-replication: build $(VENV)/ready ## measure replicated sessions on three cores (BASELINE=… compares with another binary)
	$(PYTHON) Benchmarks/replication-bench.py $(BENCH_ARGS)

.PHONY: bench-api
bench-api: build ## measure the REST API with 15,000 clients connected, and bulk publishing
	python3 Benchmarks/api-bench.py $(BENCH_ARGS)

.PHONY: bench-logins
bench-logins: build $(VENV)/ready ## measure logins against each database, also while it hangs (BENCH_ARGS=mysql)
	@scripts/setup.sh servers
	$(PYTHON) Benchmarks/login-bench.py $(BENCH_ARGS)

.PHONY: bench-archive
bench-archive: build $(VENV)/ready ## measure archiving and queries of a million rows beside DuckDB, and streams beside NATS JetStream
	@scripts/setup.sh servers bench-jobs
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
	@scripts/setup.sh servers check-counts
	$(PYTHON) Benchmarks/counts.py $(BENCH_ARGS)

.PHONY: bench-webhooks
bench-webhooks: build $(VENV)/ready load-tools ## measure a webhook with default settings, beside a bare libcurl loop (BENCH_ARGS=--https)
	@scripts/setup.sh bench-webhooks
	$(PYTHON) Benchmarks/webhooks.py $(BENCH_ARGS)

.PHONY: bench-state
bench-state: build $(VENV)/ready load-tools ## measure a tumbling average of 100,000 keys, beside a batched webhook
	$(PYTHON) Benchmarks/state.py

.PHONY: bench-backlog
bench-backlog: build $(VENV)/ready load-tools ## measure memory, start and drain with 20 million queued rows or messages (COUNT=1000000 BENCH_ARGS=session)
	$(PYTHON) Benchmarks/backlog.py $(if $(COUNT),--count $(COUNT)) $(BENCH_ARGS)

.PHONY: bench-servers
bench-servers: build $(VENV)/ready load-tools ## measure the actions for databases, Kafka and MQTT, each beside its reference, and logins (ROWS="mysql redis influxdb")
	@scripts/setup.sh servers
	$(PYTHON) Benchmarks/servers.py $(ROWS)
	$(if $(ROWS),,$(PYTHON) Benchmarks/login-bench.py)

.PHONY: bad-company
bad-company: build $(VENV)/ready ## measure what abusive clients cost, at full size; prints a table
	@mkdir -p $(LOGS) && rm -f $(LOGS)/bad-company.md
	BAD_COMPANY="$(abspath $(LOGS))/bad-company.md" timeout 3000 $(PYTEST) Tests/Integration/load/test_bad_company.py $(PYTEST_ARGS)
	@cat $(LOGS)/bad-company.md
