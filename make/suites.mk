# The targets that run tests: contributing/testing.md. tiers.mk groups them into suites, and decides when each runs.

# Tests run without go vet, which the linter includes. Their output goes through REPORT, which prints
# results and failures, and adds skipped tests to SKIPPED.
SKIPPED := $(BIN)/skipped.txt
TEST     = $(GO) test -vet=off -json
# As root, packages that run side by side each get a mount namespace. Otherwise a test that creates a namespace or a
# container would keep a copy of the other packages' mounts, and their disks could not be released. Go caches no
# results of tests that run this way.
UNSHARE  := $(shell unshare --mount true 2>/dev/null && echo unshare --mount)
ISOLATED := $(if $(UNSHARE),-exec '$(UNSHARE)')
REPORT   = $(BIN)/testreport $(SKIPPED)
# Most tests wait more than they compute, so more of them run at once than there are processors.
CPUS    := $(shell getconf _NPROCESSORS_ONLN)
JOBS    ?= $(shell echo $$((2 * $(CPUS))))

# $(call suite,NAME,DIR) is the pattern for the tests in DIR that declare "//holdfast:suite NAME". A suite without tests
# is an error, because an empty pattern would select all of them. With a third argument N, a sample has every Nth test.
suite = $(or $(shell scripts/suite.sh $(1) $(2) $(3)),$(error No test in $(2) declares //holdfast:suite $(1)))

# $(call except,PACKAGES,OTHERS) is a shell command that lists the packages without the others.
except = $(GO) list $(1) | grep -vxF "$$($(GO) list $(2))"

# A sweep runs in full unless HOLDFAST_SWEEP is "sample". The seed is fixed here, so that it survives midnight.
SAMPLED := $(filter sample,$(HOLDFAST_SWEEP))
SAMPLE  := $(or $(HOLDFAST_SAMPLE),$(shell date -u +%Y%m%d))

# These commands print the path of a program: the one on PATH, or the pinned version, which they install if necessary.
TOOL                 := scripts/tool.sh $(BIN)/tools
FIND_CONSUL          := $(TOOL) consul 1.7.3
FIND_CONSUL_PROVIDER := $(TOOL) terraform-provider-consul 2.23.0
FIND_GOOGLE_PROVIDER := $(TOOL) terraform-provider-google 7.33.0
FIND_NOMAD           := $(TOOL) nomad 1.11.3
FIND_PACKER          := $(TOOL) packer 1.15.1
FIND_PROMETHEUS      := $(TOOL) prometheus 2.34.0
FIND_VAULT           := $(TOOL) vault 1.21.4
# This one ignores PATH, because gcloud 528 crashes on the emulator's relay, which has no TLS.
FIND_GCLOUD          := $(TOOL) -pinned gcloud 588.0.0 google-cloud-sdk
# $(call on_path,FIND_X ...) is a shell command that appends the directories of these programs to PATH.
on_path = $(foreach find,$(1),program=$$($($(find))); PATH="$$PATH:$${program%/*}";)

$(BIN)/testreport: test/internal/report/main.go
	@$(GO) build -o $@ ./test/internal/report

.PHONY: skipped
skipped:
	@echo "Skipped tests, by reason ($(SKIPPED) has their names):"
	@cut -f1 $(SKIPPED) | sort | uniq -c | sort -rn

# Oldest first: 0.1.0, 0.1.1, 0.2.0, 0.3.0, 0.4.0, 0.5.0 and 0.6.0.
RELEASES := 38dbf5e 73de1d1 4da97906 99c45a1f 2a9bb818 cca7420e 6b83bfd4
# The binary of the latest release, if this clone has its commit.
LATEST_RELEASE := $(shell git cat-file -e $(lastword $(RELEASES)) 2>/dev/null && echo $(BIN)/released/$(lastword $(RELEASES)))

GCE := ./internal/cluster/platform/gce
SIM := ./test/sim
# These packages have exhaustive tests.
SEARCHES := ./engine/failover ./engine/kv ./engine/logstore ./engine/internal/... $(GCE) ./internal/provider
# The long form of these packages does not run before the nightly tier.
SWEEPS   := ./test/cluster $(SIM) $(SEARCHES) ./test/startup ./test/outage

.PHONY: testsweeps testsweeps-short testsearches testclusters testsim
testsweeps-short: $(BIN)/testreport
	@packages=$$($(call except,$(SWEEPS),$(ELSEWHERE))); $(LAZY_GC) $(UNIT) -short $$packages | $(REPORT)
testsweeps: testsearches testclusters ## the same as make testsearches testclusters
# Without the soft limit, the searches of the failover log take 15 GiB.
testsearches: $(BIN)/testreport ## the long form of the engine's unit tests, and the exhaustive searches of the failover log, of faults on Compute Engine and of the provider's values
	@$(LAZY_GC) GOMEMLIMIT=6GiB $(UNIT) -timeout 50m $(SEARCHES) | $(REPORT)
testclusters: $(BIN)/testreport ## the long form of the cluster tests, with a stall of all data disks for one hour of virtual time
	@$(LAZY_GC) $(UNIT) -timeout 40m -skip '$(call suite,monitoring,./test/cluster)' ./test/cluster -stall 1h | $(REPORT)
testsim: $(BIN)/testreport ## every schedule of the simulator (HOLDFAST_SWEEP=sample: those of tonight)
	@HOLDFAST_SWEEP=$(or $(SAMPLED),all) $(UNIT) -count=1 -timeout $(if $(SAMPLED),1h,6h) -skip '$(call suite,fault,./test/sim)|$(call suite,fault-replay,./test/sim)' $(SIM) | $(REPORT)

.PHONY: sim
sim: ## run the simulator with the schedule in a file, and print its journal (SCHEDULE=FILE; COUNT=5)
	@$(if $(SCHEDULE),,$(error Set SCHEDULE to a file, such as test/sim/testdata/wrong-clocks.txt))
	@HOLDFAST_FAULT_TRACE=$${HOLDFAST_FAULT_TRACE:-1} $(GO) test -vet=off -v -failfast -count=$(or $(COUNT),1) -run '$(call suite,sim,./test/sim)' $(SIM) -schedule "$$(realpath -- "$$SCHEDULE")"

.PHONY: testbaddisk testbaddisk-processes
testbaddisk: $(BIN)/testreport ## every disk fault in every place and situation, judged by four rules; CELLS=truncated/journal selects cells
	@HOLDFAST_SWEEP=all $(UNIT) -count=1 -timeout 3h $(SIM) -run '$(call suite,testbaddisk,./test/sim)/$(CELLS)' | $(REPORT)
testbaddisk-processes: export HOLDFAST_RELEASED_BINARY = $(LATEST_RELEASE)
testbaddisk-processes: deps $(BIN)/testreport $(LATEST_RELEASE) ## as root: one random cell for each fault and each second event, or CELLS, with real processes and file systems
	@HOLDFAST_SWEEP=$(if $(CELLS),all,sample) HOLDFAST_FAULT_LOGS=$(BIN) $(TEST) -count=1 -timeout 90m ./test/fault -run '$(call suite,testbaddisk-processes,./test/fault)/$(CELLS)' | $(REPORT)

.PHONY: teststartup testoutage
# The cases mostly wait for timers, so more of them run at a time than there are processors.
teststartup: $(BIN)/testreport ## three servers and a client node start in every order, with kept, new and swapped addresses and host names
	@HOLDFAST_SWEEP=$(or $(SAMPLED),all) $(UNIT) -count=1 -parallel 6 ./test/startup | $(REPORT)
testoutage: build deps $(BIN)/testreport ## the benchmark of outages at a small size, and commands and lookups on a stalled boot disk
	@$(UNIT) -count=1 ./test/outage | $(REPORT)

.PHONY: check
check: ## quick check: the short engine and agent tests that need neither root nor Terraform
	$(GO) test -short -timeout 15m ./engine/... ./hostagent/...

# The slowest packages start first, so that none of them runs alone at the end.
SLOWEST := ./test/cluster $(SIM) ./internal/cluster/platform/local ./internal/cli ./hostagent/agent ./internal/cluster/platform/ssh
# This one compares all block devices of the machine with what lsblk reports, so it runs when no others come and go.
ALONE   := ./hostagent/blockdev
UNIT     = $(TEST) $(ISOLATED) $(if $(SHORT),-short) -parallel $(JOBS) -timeout 25m
# Tests have small heaps and allocate quickly. Suites with real engines omit this, so that those set their own pace.
LAZY_GC := GOGC=400
# The short tier has to fit on a laptop, so each process gets a soft limit. Without it, the failover log's tests take over 8 GiB.
BOUNDED_GC := $(LAZY_GC) GOMEMLIMIT=2GiB

.PHONY: unit unit-modules
# ELSEWHERE lists packages that another target of the same run tests. The containers are part of testgce.
unit: $(BIN)/testreport ## unit, story, model and cluster tests (SHORT=1: fewer random cases and scripts, no browser, few real disks)
	@packages=$$($(call except,$(SLOWEST) ./...,./test/gcefake/containers $(ALONE) $(ELSEWHERE))); $(if $(SHORT),$(BOUNDED_GC)) $(UNIT) -p $(JOBS) $$packages | $(REPORT)
	@$(UNIT) $(ALONE) | $(REPORT)

unit-modules: $(BIN)/testreport ## the same for the benchmarks, the bucket tests and the image builder, which are separate modules
	@for module in test/bench $(if $(SHORT),,engine/internal/backup/destination/buckets tools/image); do \
	  (cd $$module && $(TEST) $$([ $$module != test/bench ] || echo -short) -timeout 15m ./... | $(REPORT)); done

.PHONY: testdiscovery
testdiscovery: build $(BIN)/testreport ## the workloads of make bench-discovery and make bench-peaks at a small size, without Consul
	@cd test/bench && $(TEST) -count=1 -timeout 15m -p 1 ./discovery ./peaks | $(REPORT)

.PHONY: soak
soak: ## age a cluster through ten times its internal bounds; memory, goroutines, descriptors, metrics and disk use must level off (SCALE=0.05)
	@mkdir -p $(BIN)/soak
	HOLDFAST_SOAK=$(or $(SCALE),1) HOLDFAST_SOAK_PROFILES=$(BIN)/soak $(GO) test -vet=off -count=1 -v -timeout 60m ./test/soak

.PHONY: compat
compat: build terraform ## check that released interfaces and data formats are still supported (test/released/README.md)
	@GO="$(GO)" scripts/apidiff.sh
	@$(GO) test -vet=off -c -o $(BIN)/released.test ./test/released
	cd test/released && printf '%s\n' $(RELEASES) | HOLDFAST_TEST_COMPAT=1 TF_ACC_TERRAFORM_PATH=$(TERRAFORM) xargs -P0 -n1 $(BIN)/released.test -test.timeout 10m -latest $(lastword $(RELEASES)) -release

.PHONY: testupgrade
testupgrade: build deps $(addprefix $(BIN)/released/,$(RELEASES)) ## a cluster of each release is upgraded under writes; needs a clone that has the releases
	releases=$$(printf '%s\n' $(RELEASES) | scripts/sample.sh 3); for r in $$releases; do \
	  HOLDFAST_TEST_COMPAT=1 HOLDFAST_RELEASED_BINARY=$(BIN)/released/$$r $(GO) test -count=1 -v -run '$(call suite,testupgrade,./test/released)' ./test/released -release $$r; done

# The holdfast binary of a commit.
$(BIN)/released/%:
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && git archive $* | tar -x -C "$$dir" && cd "$$dir" && \
	$(GO) build -o $@ $$([ -d cmd/holdfast ] && echo ./cmd/holdfast || echo ./hostagent)

.PHONY: testkilled testkilled-local testkilled-gce
KILLED = HOLDFAST_TEST_KILLED=1 $(ACC) -timeout 60m
testkilled: testkilled-local testkilled-gce ## applies that change or restore a cluster are killed at each of their steps
testkilled-local: build deps terraform $(BIN)/testreport
	@$(KILLED) $(ISOLATED) -parallel $(JOBS) -run '$(call suite,testkilled-local,./internal/provider)' ./internal/provider | $(REPORT)
testkilled-gce: build deps deps-containers terraform $(BIN)/testreport
	@$(KILLED) -run '$(call suite,testkilled-gce,./test/gce)' ./test/gce | $(REPORT)

# The race detector runs the short form of every package, in three targets that share none.
RACE_CORE  := ./engine/failover/... ./engine/kv/... ./engine/internal/consensus/...
RACE_QUICK := ./engine/internal/... ./engine/node/... ./engine/console/... ./engine/verify/... ./hostagent/drill/... \
  ./hostagent/supervise/... ./test/gcefake/metadata/...
# A sample selects packages here, and must not start the sweeps inside them.
RACE        = HOLDFAST_SWEEP= CGO_ENABLED=1 $(TEST) $(ISOLATED) -race -short -timeout 25m

.PHONY: race race-core race-quick race-long
race: race-core race-quick ## the same as make race-core race-quick

race-core: deps-race $(BIN)/testreport ## the failover log, the state machine and consensus under the race detector
	@packages=$$($(call except,$(RACE_CORE),./engine/kv)); $(RACE) -timeout 45m $$packages | $(REPORT)
	@$(RACE) -timeout 45m -skip '$(call suite,sequential,./engine/kv)' ./engine/kv | $(REPORT)
	@$(LAZY_GC) $(UNIT) -short -run '$(call suite,sequential,./engine/kv)' ./engine/kv | $(REPORT)

race-quick: deps-race $(BIN)/testreport ## the rest of the engine's internals, and other quick, concurrent packages, under the race detector
	@packages=$$($(call except,$(RACE_QUICK),$(RACE_CORE)) | scripts/sample.sh); $(RACE) $$packages | $(REPORT)

# test/cluster alone needs more than 20 minutes of CPU time under the race detector.
race-long: deps-race $(BIN)/testreport ## the tests of all other packages under the race detector
	@packages=$$($(call except,./...,$(RACE_CORE) $(RACE_QUICK) $(ALONE)) | scripts/sample.sh); $(RACE) -timeout 90m $$packages | $(REPORT)
	@$(RACE) -skip '$(call suite,alone,./hostagent/blockdev)' $(ALONE) | $(REPORT)

.PHONY: script
script: ## the command line, feature by feature, as a user runs it (included in make unit)
	$(GO) test -count=1 -timeout 10m ./internal/cli/...

.PHONY: browser
browser: deps-browser ## test the console in headless Chromium; screenshots in bin/screenshots
	HOLDFAST_SCREENSHOTS=$(BIN)/screenshots $(GO) test -count=1 -timeout 10m -run '$(call suite,browser,./engine/console)' -v ./engine/console/

.PHONY: uplot
uplot: ## copy the pinned uPlot version into the console (npm)
	@scripts/uplot.sh

.PHONY: fault
FAULT_TIME ?= $(if $(FAULT_SEED)$(FAULT_VIRTUAL),,10m)
# Real processes start on the latest release.
FAULT_RELEASE := $(if $(FAULT_TIME),$(LATEST_RELEASE))
fault: export HOLDFAST_RELEASED_BINARY = $(FAULT_RELEASE)
# A seed fixes the faults and the clients but not the order of goroutines, so a history is repeated five times.
fault: deps $(FAULT_RELEASE) ## clusters under stalls, errors, full disks, network partitions, kills and power failures, for FAULT_TIME=10m or FAULT_VIRTUAL=24h; FAULT_SEED=N repeats a history
ifeq ($(FAULT_TIME)$(FAULT_VIRTUAL),)
	HOLDFAST_FAULT_SEED=$(FAULT_SEED) HOLDFAST_FAULT_COUNT=1 HOLDFAST_FAULT_TRACE=1 $(GO) test -count=5 -failfast -timeout 0 -v -run '$(call suite,fault-replay,./test/sim)' $(SIM)
else
	@mkdir -p $(BIN)
	@$(MAKE) --no-print-directory -k -j2 fault-simulated fault-processes
endif

.PHONY: fault-simulated fault-processes
FAULT = HOLDFAST_FAULT_SEED=$(FAULT_SEED) HOLDFAST_FAULT_TIME=$(FAULT_TIME) HOLDFAST_FAULT_VIRTUAL=$(FAULT_VIRTUAL) HOLDFAST_FAULT_LOGS=$(BIN) $(GO) test -vet=off -count=1 -timeout 0 -v
fault-simulated:
	$(FAULT) -run '$(call suite,fault,./test/sim)' $(SIM)
fault-processes:
	$(FAULT) -run '$(call suite,fault,./test/fault)' ./test/fault

.PHONY: testacc testacc-short testacc-main testacc-long
ACC       = TF_ACC=1 TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(TEST) -timeout 25m -count=1
ACC_SHORT = $(call suite,testacc-short,./internal/provider)
# Pull requests do not run these: variations, and applies that fail or are interrupted.
ACC_LONG  = $(call suite,testacc-long,./internal/provider)
testacc: build deps deps-tests terraform $(BIN)/testreport ## acceptance tests with a real terraform
	@$(ACC) -timeout 50m -parallel $(JOBS) -run '^TestAcc[A-Z]' -skip '$(ACC_SKIP)' ./internal/provider | $(REPORT)

testacc-main: ACC_SKIP = $(ACC_SHORT)|$(ACC_LONG)|$(call suite,testkilled-local,./internal/provider)|$(call suite,testrefactor,./internal/provider)
testacc-main: testacc ## the acceptance tests except those of testacc-short, testacc-long, testkilled and testrefactor

testacc-long: build deps terraform $(BIN)/testreport ## the acceptance tests of variations, and of applies that fail or are interrupted
	@HOLDFAST_LONG=1 $(ACC) -parallel $(JOBS) -run '$(call suite,testacc-long,./internal/provider,3)' ./internal/provider | $(REPORT)

testacc-short: build terraform $(BIN)/testreport ## one acceptance test: create, use, update and destroy a cluster
	@$(ACC) -run '$(ACC_SHORT)' ./internal/provider | $(REPORT)

.PHONY: testrefactor
REFACTOR = TF_ACC=1 $(TEST) -timeout 60m -count=1 -parallel $(JOBS) ./internal/provider -run '$(call suite,testrefactor,./internal/provider)' \
  -refactor.seed $(or $(SEED),$(if $(SAMPLED),$(SAMPLE),1)) -refactor.seeds $(or $(SEEDS),$(if $(SAMPLED),2,12))
testrefactor: build deps $(BIN)/testreport ## random refactorings of keys and ACL objects, with Terraform and with OpenTofu (SEED=1 SEEDS=12)
	@terraform=$$($(FIND_TERRAFORM)); tofu=$$($(FIND_OPENTOFU)); \
	  for program in "$$terraform" "$$tofu"; do TF_ACC_TERRAFORM_PATH=$$program $(REFACTOR) | $(REPORT) || exit; done

.PHONY: testclients
testclients: deps-tests terraform $(BIN)/testreport ## test with Consul clients: the Go API, Terraform's backend, consul-template, Patroni
	@cd test/clients && TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(TEST) $(ISOLATED) -timeout 10m ./... | $(REPORT)

.PHONY: testconsul
testconsul: build $(BIN)/testreport ## test beside Consul, and with Nomad, HAProxy and unbound; needs terraform on PATH (CONSUL_ARGS="-run Nomad"; as root, CELL=rpc-strict,acl-deny of the security matrix)
ifeq ($(CELL),)
	@scripts/deps.sh resolvers
	@scripts/deps.sh docs
	@$(call on_path,FIND_CONSUL FIND_CONSUL_PROVIDER FIND_NOMAD) \
	  HOLDFAST_TEST_CONSUL=1 $(TEST) -count=1 -timeout 40m $(CONSUL_ARGS) ./test/consul | $(REPORT)
endif
ifeq ($(CONSUL_ARGS),)
	@$(call on_path,FIND_CONSUL) HOLDFAST_TEST_CONSUL=1 HOLDFAST_FAULT_LOGS=$(BIN) \
	  $(TEST) -count=1 -timeout $(if $(filter all,$(CELL)),0,40m) ./test/security -side-by-side $(JOBS) -cell '$(CELL)' | $(REPORT)
endif

.PHONY: testoperations
testoperations: export HOLDFAST_RELEASED_BINARY = $(LATEST_RELEASE)
# A sequence mostly waits for timers. Its processes need a fifth of a CPU, and elect no leader if they get much less.
testoperations: build $(BIN)/testreport $(LATEST_RELEASE) ## as root: Holdfast, its latest release and Consul go through the same outages, replacements and rebuilds (CONSUL=0, SEQUENCES=12, SEQUENCE='seed: wipe s1')
	@$(if $(filter 0,$(CONSUL)),HOLDFAST_TEST_CONSUL=,$(call on_path,FIND_CONSUL) HOLDFAST_TEST_CONSUL=1) HOLDFAST_FAULT_LOGS=$(BIN) \
	  $(TEST) -count=1 -timeout 2h ./test/operations -side-by-side $(JOBS) -sequence '$(SEQUENCE)' $(if $(SEQUENCES),-sequences $(SEQUENCES)) | $(REPORT)

.PHONY: testdocs
testdocs: export HOLDFAST_RELEASED_BINARY = $(LATEST_RELEASE)
testdocs: build deps terraform $(BIN)/testreport $(LATEST_RELEASE) ## run the commands in the README, the guides and the examples (DOCS_ARGS="-run Backup")
	@scripts/deps.sh docs
	@$(GO) build -o $(BIN)/age-keygen filippo.io/age/cmd/age-keygen
	@$(call on_path,FIND_CONSUL FIND_PROMETHEUS) \
	  HOLDFAST_TEST_DOCS=1 TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(TEST) -count=1 -parallel $(JOBS) -timeout 30m $(DOCS_ARGS) ./test/docs | $(REPORT)

.PHONY: testundo
testundo: build terraform $(BIN)/testreport ## undo random mistakes, and deletions under Patroni, Vault and Terraform
	@scripts/deps.sh patroni
	@$(call on_path,FIND_VAULT) \
	  HOLDFAST_TEST_UNDO=1 HOLDFAST_SWEEP=$(or $(SAMPLED),all) TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(TEST) -count=1 -timeout 30m ./test/undo | $(REPORT)

.PHONY: testmove
testmove: build $(BIN)/testreport ## as root, with Consul 1.21 on PATH: move a fleet with Vault, Nomad and Patroni there and back, and interrupt each phase (MOVE_ARGS="-run Interrupted -artifacts")
	@scripts/deps.sh patroni
	@scripts/deps.sh redirect
	@$(call on_path,FIND_NOMAD FIND_VAULT) \
	  HOLDFAST_TEST_MOVE=1 $(TEST) -count=1 -timeout 50m ./test/move $(MOVE_ARGS) | $(REPORT)

.PHONY: testvault
testvault: ## test Vault's Consul storage backend with a token; the first build takes several minutes
	cd test/clients && HOLDFAST_TEST_VAULT=1 $(GO) test -count=1 -timeout 15m -run '$(call suite,testvault,./test/clients)' .

.PHONY: testpackage
testpackage: package deps-tests deps-containers terraform $(BIN)/testreport ## install the .deb and .rpm and, as root, rehearse a release with registries on loopback (PACKAGE_ARGS="-run Rehearsal")
	@scripts/deps.sh podman
	@scripts/deps.sh registry
	@$(call on_path,FIND_TERRAFORM FIND_OPENTOFU) \
	  HOLDFAST_RELEASE=$(BIN)/release TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(TEST) $(ISOLATED) -count=1 -timeout 20m $(PACKAGE_ARGS) ./test/packages/ | $(REPORT)

.PHONY: platforms
# Compiling for another platform takes minutes without a cache, so pull requests do that in a separate job: make package ALL=1.
platforms: ## type-check both programs for every platform of a release
	@$(GO) -C tools/platforms run . $(CURDIR) $(filter-out $(PLATFORMS),$(ALL_PLATFORMS))

.PHONY: testimage
testimage: ARCHS = $(shell $(GO) env GOHOSTARCH)
testimage: image $(BIN)/testreport ## as root: run the container image and examples/compose with Podman
	@scripts/deps.sh podman
	@HOLDFAST_IMAGE_ARCHIVE=$(BIN)/image/holdfast_$(VERSION)_linux_$(ARCHS)_image.tar $(TEST) -count=1 -timeout 20m ./test/image | $(REPORT)

.PHONY: testwine
WINDOWS := $(BIN)/windows
testwine: build deps-containers $(BIN)/testreport ## as root: the command line, -dev and a client node of the binary for Windows, under Wine
	@GOOS=windows GOARCH=amd64 $(GO) build -ldflags '$(LDFLAGS)' -o $(WINDOWS)/ ./cmd/holdfast
	@GOOS=windows GOARCH=amd64 $(GO) test -vet=off -c -o $(WINDOWS)/ ./internal/shared/filelock ./internal/shared/subprocess
	@HOLDFAST_WINDOWS_PROGRAMS=$(WINDOWS) $(TEST) -count=1 -timeout 30m ./test/wine | $(REPORT)

.PHONY: testgce
# One test needs 0.3.0, and is skipped in a clone that lacks it.
PINNED_RELEASE := $(if $(SHORT),,$(shell git cat-file -e 99c45a1f 2>/dev/null && echo $(BIN)/released/99c45a1f))
testgce: export HOLDFAST_RELEASED_BINARY = $(PINNED_RELEASE)
testgce: $(PINNED_RELEASE) build deps deps-containers terraform $(BIN)/testreport ## as root: a cluster's lifecycle on an emulated Compute Engine, whose machines are containers (SHORT=1: its main path; GCE_TESTS=Grow)
ifneq ($(SHORT),)
	@$(ACC) -short -p 1 ./test/gcefake/containers ./test/gce | $(REPORT)
else
	@scripts/deps.sh balancer
	@$(call on_path,FIND_PACKER) gcloud=$${HOLDFAST_TEST_GCLOUD:-$$($(FIND_GCLOUD))}; HOLDFAST_TEST_GCLOUD=$$gcloud TF_ACC=1 TF_ACC_TERRAFORM_PATH=$(TERRAFORM) GO="$(GO)" \
	  scripts/separately.sh $(CPUS) 50m ./test/gce '$(or $(GCE_TESTS),.)' $(REPORT)
endif

.PHONY: testrun-gce
testrun-gce: ## as root: make run-gce, plan-gce and stop-gce, the first steps of the guide for Compute Engine
ifeq ($(shell id -u),0)
	@trap '$(MAKE) stop-gce' EXIT; $(MAKE) -j1 run-gce plan-gce
else
	@echo "make run-gce is not tested, because it needs root." >&2
endif

.PHONY: testedits testedits-terraform
# The appended digit keeps the seeds of consecutive days apart.
FIRST_EDIT := $(if $(SAMPLED),$(SAMPLE)0,1)
testedits: $(BIN)/testreport ## random sequences of changes by Terraform, with faults, on a model (SHAPE=gce, ssh or foreign; SEED=1 SEEDS=50)
	@$(UNIT) -count=1 -timeout 90m ./test/internal/edits/model -run '$(call suite,testedits,./test/internal/edits/model)/$(SHAPE)' -seed $(or $(SEED),$(FIRST_EDIT)) -seeds $(or $(SEEDS),$(if $(SAMPLED),5,50)) | $(REPORT)
testedits-terraform: build deps deps-containers terraform $(BIN)/testreport ## as root: one such sequence with Terraform and containers (SEED and SHAPE follow from the date by default)
	@HOLDFAST_TEST_EDITS=$(or $(SEED),$(SAMPLE)) HOLDFAST_TEST_EDITS_SHAPE=$(SHAPE) $(ACC) ./test/gce -run '$(call suite,testedits-terraform,./test/gce)' | $(REPORT)

.PHONY: testgce-project sweep-gce
GCE_PROJECT_TEST = TF_ACC=1 TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(GO) test -vet=off -count=1 -v -timeout 3h ./test/gce
need = $(if $($(1)),,$(error Set $(1) to $(2); see contributing/testing.md))
testgce-project: build terraform ## the same tests in the Google Cloud project HOLDFAST_ACC_GCE_PROJECT, which is billed (SHORT=1; GCE_ARGS="-run Grow")
	@$(call need,HOLDFAST_ACC_GCE_PROJECT,the ID of a project for tests)$(call need,HOLDFAST_ACC_GCE_SSH_RANGE,this machine's public address with /32)
	$(GCE_PROJECT_TEST) $(if $(SHORT),-short) $(GCE_ARGS)

sweep-gce: build terraform ## delete what killed runs of testgce-project left: only labelled resources older than HOLDFAST_ACC_GCE_SWEEP_AGE (4h)
	@$(call need,HOLDFAST_ACC_GCE_PROJECT,the ID of a project for tests)
	$(GCE_PROJECT_TEST) -run '$(call suite,sweep-gce,./test/gce)'

.PHONY: testmodule
testmodule: build terraform ## validate examples/modules against the clouds' providers, and run their tests with mocks (CLOUDS="gce aws azure", PROVIDER_DIR=)
	@scripts/module.sh "$(TERRAFORM)" $(BIN) $(CLOUDS)
ifneq ($(filter gce,$(or $(CLOUDS),gce)),)
	@provider=$$($(FIND_GOOGLE_PROVIDER)); HOLDFAST_GOOGLE_PROVIDER=$$provider TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(GO) test -vet=off -count=1 ./test/modules
endif

.PHONY: capture
capture: ## as root: record this machine's block devices as a test case; review it before sharing (OUT=FILE.txtar)
	@mkdir -p $(BIN)
	$(GO) run ./hostagent/blockdev/capture $(or $(OUT),$(BIN)/capture.txtar)

.PHONY: testvm
testvm: build deps-vm terraform ## as root: test dedicated hosts, as Debian QEMU guests with systemd (VM_ARGS="-run Cluster/reboot")
	HOLDFAST_TEST_VM=1 TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(GO) test -count=1 -timeout 120m -v $(VM_ARGS) ./test/vm/
ifeq ($(VM_ARGS),)
	@$(MAKE) testvm-gce
endif

.PHONY: testvm-short
testvm-short: build deps-vm ## as root: the tests of testvm that need one machine at a time
	HOLDFAST_TEST_VM=1 $(GO) test -count=1 -timeout 60m -v -short -run '$(call suite,testvm-short,./test/vm)' ./test/vm/

.PHONY: testvm-gce
testvm-gce: build deps-vm deps-containers terraform ## as root: examples/gce on an emulated Compute Engine whose machines are QEMU guests, and a disk that stalls
	HOLDFAST_TEST_VM=1 TF_ACC=1 TF_ACC_TERRAFORM_PATH=$(TERRAFORM) $(GO) test -count=1 -timeout 30m -v -run '$(call suite,testvm-gce,./test/gce)' ./test/gce/

.PHONY: monitoring
monitoring: $(BIN)/promtool ## alert rules and dashboard against promtool, which is built once
	PROMTOOL=$(BIN)/promtool $(GO) test -count=1 -timeout 15m ./examples/monitoring/...
	PROMTOOL=$(BIN)/promtool $(GO) test -count=1 -timeout 15m -run '$(call suite,monitoring,./test/cluster)' ./test/cluster

# Without service discovery, which is most of it.
$(BIN)/promtool: tools/promtool/go.mod tools/promtool/go.sum
	@mkdir -p $(BIN)
	cd tools/promtool && $(GO) build -tags remove_all_sd -ldflags '-s -w' -o $@ github.com/prometheus/prometheus/cmd/promtool

.PHONY: fuzz
fuzz: ## fuzz every parser (FUZZTIME=10s each; FUZZ_DIRS=engine/kv)
	@GO="$(GO)" scripts/fuzz.sh $(or $(FUZZTIME),10s) $(FUZZ_DIRS)
