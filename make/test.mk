# The short and full tiers of the tests: contributing/testing.md. long.mk has the other two.

TIER ?= short
$(if $(filter short full nightly release,$(TIER)),,$(error TIER=$(TIER) is not a tier: use short, full, nightly or release))

# Most tests wait more than they compute, so more of them run concurrently than there are processors.
CPUS := $(shell getconf _NPROCESSORS_ONLN)
JOBS ?= $(shell echo $$((2 * $(CPUS))))

# As root, tests that run side by side each get a mount namespace. Otherwise a test that creates a namespace or a
# container would keep a copy of the others' mounts, and their disks could not be released. Go caches no results of
# tests that run through -exec.
UNSHARE  := $(shell unshare --mount true 2>/dev/null && echo unshare --mount)
ISOLATED := $(if $(UNSHARE),-exec '$(UNSHARE)')

# Tests have small heaps and allocate quickly. The long suites with real engines omit this, so that those set their own pace.
LAZY_GC := GOGC=400

# REPORT prints results and failures, and adds skipped tests to SKIPPED. With -v in ARGS, it passes all output through.
SKIPPED := $(BIN)/skipped.txt
REPORT  := $(GO) -C $(CURDIR) run ./test/internal/report $(SKIPPED)
SUMMARY := echo "Skipped tests, by reason ($(SKIPPED) has their names):"; cut -f1 $(SKIPPED) | sort | uniq -c | sort -rn

ALL_TAGS := root,programs,long

# $(call go_test,TAGS,PACKAGES AND FLAGS) omits go vet, which make lint includes.
go_test = $(GO) test -vet=off -tags '$(1)' $(if $(filter -v,$(ARGS)),,-json) -parallel $(JOBS) -timeout 50m $(2) $(ARGS) | $(REPORT)

# $(call tested,TAGS,PACKAGES,OTHERS) is a shell command that lists the packages that have tests, without the others.
tested = $(GO) list -tags '$(1)' -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(2) | \
  grep -vxF "$$($(GO) list -tags $(ALL_TAGS) $(3))"

# The short tier leaves out these packages, whose tests need the emulator, an SSH server or many host agents.
GCE       := ./internal/cluster/platform/gce
FULL_ONLY := $(GCE) ./internal/cluster/platform/sshhost ./internal/cluster/platform/local ./hostagent/agent \
  ./test/gcefake/... ./test/internal/edits/... ./test/salvage ./test/undo

# The slowest packages start first, so that none of them runs alone at the end.
SLOWEST := ./test/cluster ./test/sim ./internal/cli
SLOWEST_FULL := ./test/gce ./internal/cli ./internal/cluster/platform/local ./internal/cluster/platform/ssh ./hostagent/agent \
  ./engine/internal/console ./test/released ./test/cluster ./test/sim
# This package compares all block devices of the machine with what lsblk reports, so it runs when no others come and go.
ALONE := ./hostagent/blockdev
# The full tier runs these packages under the race detector. engine/kv also runs without it, for its sequential tests.
RACE_ONLY := ./engine/failover/... ./engine/internal/consensus/...
RACE_CORE := $(RACE_ONLY) ./engine/kv/...
FULL_TAGS := root,programs

.PHONY: test
ifeq ($(TIER),short)
# The soft limit lets the tier fit on a laptop. Without it, the failover log's tests take over 8 GiB.
test: ## run the tests (TIER=short, full, nightly or release; short needs only Go; PACKAGES=./engine/..., ARGS="-run Name")
	@packages=$$($(if $(PACKAGES),echo $(PACKAGES),$(call tested,,$(SLOWEST) ./...,$(FULL_ONLY)))); \
	  $(LAZY_GC) GOMEMLIMIT=2GiB $(UNSHARE) $(GO) test -short -vet=off -p $(JOBS) -parallel $(JOBS) -timeout 25m $$packages $(ARGS)
else
test: build $(TOFU)
	@scripts/deps.sh disks browser tests containers race
	@: >$(SKIPPED)
ifneq ($(PACKAGES),)
	@$(call go_test,$(FULL_TAGS),$(ISOLATED) $(PACKAGES))
else
	@packages=$$($(call tested,$(FULL_TAGS),$(SLOWEST_FULL) ./...,$(ALONE) $(RACE_ONLY))); \
	  $(LAZY_GC) $(call go_test,$(FULL_TAGS),$(ISOLATED) -p $(JOBS) $$packages)
	@$(call go_test,$(FULL_TAGS),$(ISOLATED) $(ALONE))
	@CGO_ENABLED=1 $(call go_test,,-race -short $(RACE_CORE))
	@cd test/clients && $(call go_test,$(FULL_TAGS),$(ISOLATED) ./...)
	@$(GO) -C tools/platforms run . $(CURDIR) $(filter-out $(PLATFORMS),$(ALL_PLATFORMS))
ifneq ($(TIER),full)
	@$(MAKE) --no-print-directory test-long
endif
endif
	@$(SUMMARY)
endif

# These packages have exhaustive tests, which the tag long selects.
SEARCHES := ./engine/failover ./engine/kv ./engine/logstore ./engine/internal/... $(GCE) ./internal/provider
# The tests of these packages need the provider and Terraform, so the mutations do not try them in the full tier.
WITH_TERRAFORM := ./internal/provider ./test/gce ./test/gcefake/containers ./test/released

.PHONY: mutations
mutations: ## remove one safety mechanism at a time, and print the tier and the test that catch it (MUTATIONS="lineage log-sync", REACH=3)
	@$(UNSHARE) $(GO) run ./test/internal/mutations -go $(GO) -logs $(BIN)/mutations -reach $(or $(REACH),0) \
	  -short "$$($(call tested,,./...,$(FULL_ONLY)))" \
	  -full "$$($(call tested,$(FULL_TAGS),./...,$(WITH_TERRAFORM)))" \
	  -nightly "$$($(GO) list ./test/cluster ./test/sim $(SEARCHES))" \
	  -processes "$$($(GO) list -tags $(ALL_TAGS) ./test/startup ./test/outage)" $(MUTATIONS)
