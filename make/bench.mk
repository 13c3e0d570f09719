# Benchmarks: contributing/benchmarks.md.

FIGURES := $(BIN)/figures
# The part costs compares with 0.5.0, if this clone has its commit. test/figures/costs.go names that version.
FIGURES_BASELINE := $(shell git cat-file -e cca7420e 2>/dev/null && echo $(BIN)/released/cca7420e)

.PHONY: figures figures-build figures-render
figures: figures-build ## as root, on an idle machine: measure this build and write the figures of the manual (PARTS=stall,regions; FORCE=1; SMOKE=1)
	@$(FIGURES)/figures -bin $(FIGURES) -parts '$(PARTS)' $(if $(FORCE),-force) $(if $(SMOKE),-smoke $(FIGURES)/smoke)

# Without Git's stamp, the binary stays the same when results are written or committed, so that make figures can resume.
figures-build: deps $(FIGURES_BASELINE) ## build Holdfast, 0.5.0, etcd and the benchmarks for make figures
	@$(GO) build -buildvcs=false -ldflags '$(LDFLAGS)' -o $(FIGURES)/ ./cmd/holdfast ./test/figures ./test/snapshots ./test/overload
	@cd test/bench && $(GO) build -buildvcs=false -ldflags '-s -w' -tags peers -o $(FIGURES)/ . ./discovery ./peaks ./etcdpeer
	@$(if $(FIGURES_BASELINE),ln -sf $(FIGURES_BASELINE) $(FIGURES)/baseline)

figures-render: ## write the figures of performance.md, benchmarks.md and README.md from the saved runs
	@$(GO) run ./test/figures -render

.PHONY: bench
bench: build deps ### throughput and latency compared with the raw disk (PEERS=1: also with etcd; as root, TOPOLOGY=zones, regions or all; BENCH_ARGS=…)
	@cd test/bench && $(GO) run $(if $(and $(PEERS),$(TOPOLOGY)),-tags peers) . -holdfast $(BIN)/holdfast $(if $(TOPOLOGY),-topology $(TOPOLOGY)) $(if $(PEERS),-peers) $(BENCH_ARGS)

.PHONY: bench-stall
bench-stall: build deps ## as root: client latency and errors during disk stalls, as medians of five runs (PEERS=1: also for etcd; SCENARIO=all, SHORT=1, BENCH_ARGS=…)
	@cd test/bench && $(GO) run . -holdfast $(BIN)/holdfast -dir /var/tmp -scenario $(or $(SCENARIO),all) $(if $(SHORT),-short) $(if $(PEERS),-peers) $(BENCH_ARGS)

.PHONY: bench-discovery
bench-discovery: build ## reads, DNS, watches, sessions and keys at 10,000 nodes, compared with the Consul on PATH (BENCH_ARGS="-size 1000 -workloads dns")
	@cd test/bench && $(GO) run ./discovery -holdfast $(BIN)/holdfast $(BENCH_ARGS)

.PHONY: bench-peaks
bench-peaks: build ## as root: ordinary peaks of load on idle, busy and throttled CPUs, compared with the Consul on PATH (BENCH_ARGS="-workloads import -conditions idle")
	@cd test/bench && $(GO) run ./peaks -holdfast $(BIN)/holdfast $(BENCH_ARGS)

.PHONY: bench-outage
bench-outage: build deps ## as root: stall all data and boot disks for 10 minutes under load (BENCH_ARGS="-power-cut 8m")
	@$(GO) run ./test/outage -binary $(BIN)/holdfast $(BENCH_ARGS)

.PHONY: bench-growth
bench-growth: build deps ## one node with ten million keys, 5 GB of values, 1,000 connections and a full log, each compared with a tenth of that (GROWTH=all, BENCH_ARGS=…)
	@cd test/bench && $(GO) run . -holdfast $(BIN)/holdfast -growth $(or $(GROWTH),all) $(BENCH_ARGS)

.PHONY: bench-snapshots
bench-snapshots: build ## time to save and restore a million keys, and the effect on clients (BENCH_ARGS=…)
	@$(GO) run ./test/snapshots -holdfast $(BIN)/holdfast $(BENCH_ARGS)

.PHONY: bench-overload
bench-overload: build ## as root: three servers with 512 MiB, 1,024 descriptors and a CPU quota while one client abuses every route and listener (BENCH_ARGS="-loads unread -targets /v1/txn")
	@$(GO) run ./test/overload -holdfast $(BIN)/holdfast $(BENCH_ARGS)

.PHONY: bench-refresh
bench-refresh: build terraform ## how long terraform plan takes for a local cluster of 50 nodes (BENCH_ARGS="-nodes 20")
	@$(GO) test ./test/terraform -run '^$$' -bench '$(call suite,bench-refresh,./test/terraform)' -benchtime 5x -timeout 20m $(BENCH_ARGS)

.PHONY: bench-keys
bench-keys: build deps deps-containers terraform ## as root: how long terraform apply takes for 3,000 keys on an emulated Compute Engine (BENCH_ARGS="-keys 300")
	@TF_ACC=1 TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(GO) test ./test/gce -run '^$$' -bench '$(call suite,bench-keys,./test/gce)' -benchtime 1x -timeout 40m $(BENCH_ARGS)

.PHONY: bench-pool
bench-pool: build terraform ## CPU time of an empty plan, and rounds of a restart, with a pool of 100 local client nodes (BENCH_ARGS="-clients 12 -batch 4")
	@TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(GO) test ./test/terraform -run '^$$' -bench '$(call suite,bench-pool,./test/terraform)' -benchtime 1x -timeout 30m $(BENCH_ARGS)

.PHONY: bench-move
bench-move: build ## as root, with Consul 1.21 on PATH: the pause of a switch from Consul, for 100,000 keys with 10 and 100 machines (BENCH_ARGS="-keys 1000 -machines 5 -real 5")
	@scripts/deps.sh redirect
	@HOLDFAST_TEST_MOVE=1 $(GO) test ./test/move -run '^$$' -bench '$(call suite,bench-move,./test/move)' -benchtime 1x -timeout 60m $(BENCH_ARGS)

.PHONY: bench-conversion
bench-conversion: build deps ## errors and latency of a plain HTTP client while logs are converted from wal to boltdb and back (BENCH_ARGS=…)
	@$(GO) run ./test/conversion -holdfast $(BIN)/holdfast $(BENCH_ARGS)
