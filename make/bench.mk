# Benchmarks: contributing/benchmarks.md.

BENCH_MODULE = $(GO) -C test/bench run

bench.throughput = $(BENCH_MODULE) $(if $(and $(PEERS),$(TOPOLOGY)),-tags peers) . -holdfast $(BIN)/holdfast $(if $(TOPOLOGY),-topology $(TOPOLOGY)) $(if $(PEERS),-peers)
bench.stall      = $(BENCH_MODULE) . -holdfast $(BIN)/holdfast -dir /var/tmp -scenario all $(if $(PEERS),-peers)
bench.discovery  = $(BENCH_MODULE) ./discovery -holdfast $(BIN)/holdfast
bench.peaks      = $(BENCH_MODULE) ./peaks -holdfast $(BIN)/holdfast
bench.snapshots  = $(GO) run ./test/snapshots -holdfast $(BIN)/holdfast
bench.overload   = $(GO) run ./test/overload -holdfast $(BIN)/holdfast
bench.outage     = $(GO) run ./test/outage -binary $(BIN)/holdfast
bench.move       = scripts/deps.sh redirect; $(GO) test -tags $(ALL_TAGS) ./test/move -run '^$$' -bench Pause -benchtime 1x -timeout 1h
bench.upload     = HOLDFAST_BINARY=$(BIN)/holdfast $(GO) test -tags $(ALL_TAGS) ./test/uploads -run '^$$' -bench Upload -benchtime 1x -timeout 1h
bench.iap        = scripts/deps.sh containers; gcloud=$${HOLDFAST_TEST_GCLOUD:-$$($(FIND_GCLOUD))}; HOLDFAST_TEST_GCLOUD=$$gcloud \
  $(GO) test -tags $(ALL_TAGS) ./test/gce -run '^$$' -bench ThroughIAP -benchtime 3x -timeout 3h

BENCH ?= throughput

.PHONY: bench
bench: build deps ## run a benchmark (BENCH=throughput, stall, iap, discovery, peaks, snapshots, overload, upload, outage or move; PEERS=1 adds etcd; BENCH_ARGS=-help)
	@$(or $(bench.$(BENCH)),$(error $(BENCH) is not a benchmark: see make help)) $(BENCH_ARGS)

FIGURES := $(BIN)/figures

# Without Git's stamp, the binary stays the same when results are written or committed, so that make figures can resume.
.PHONY: figures
figures: deps ## as root, on an idle machine: measure this build and write the figures of the manual (PARTS=stall,regions; FORCE=1; SMOKE=1)
	@$(GO) build -buildvcs=false -ldflags '$(LDFLAGS)' -o $(FIGURES)/ ./cmd/holdfast ./test/figures ./test/snapshots ./test/overload
	@cd test/bench && $(GO) build -buildvcs=false -ldflags '-s -w' -tags peers -o $(FIGURES)/ . ./discovery ./peaks ./etcdpeer
	@$(FIGURES)/figures -bin $(FIGURES) -parts '$(PARTS)' $(if $(FORCE),-force) $(if $(SMOKE),-smoke $(FIGURES)/smoke)
