# TIER selects what make test runs. Each tier includes the ones before it.
#
#   short    before every commit; needs no root
#   full     before a merge; needs root to run everything
#   nightly  every night; sweeps draw a sample
#   release  before a release; sweeps run in full
TIER ?= $(if $(filter test-all,$(MAKECMDGOALS)),full,short)
$(if $(filter short full nightly release,$(TIER)),,$(error TIER=$(TIER) is not a tier: use short, full, nightly or release))
FULL := $(filter-out short,$(TIER))

# The full tier adds these targets, in their short form.
FULL_SUITES := testgce race-core testclients testsweeps-short platforms

# The nightly and release tiers add six suites, which are named for what they need. A new target joins one of them.
# .github/workflows/nightly.yml runs each as a job.
NIGHTLY_SUITES := suite-plain suite-simulator suite-processes suite-machines suite-programs suite-release-files

suite-plain         := testsearches testedits fuzz race-quick race-long unit-modules
suite-simulator     := testsim testclusters soak
suite-processes     := testacc-main testacc-long testkilled-local teststartup testoutage testbaddisk-processes fault
suite-machines      := testrun-gce testgce testkilled-gce testedits-terraform
suite-programs      := testconsul testoperations testdocs testundo testmove testrefactor monitoring
suite-release-files := testupgrade testimage

NIGHTLY_TARGETS = $(foreach name,$(or $(SUITES),$(NIGHTLY_SUITES)),$(if $(filter $(name),$(NIGHTLY_SUITES)),$($(name)),$(name)))
# This runs before all others, because migrate refuses a switch if a busy machine makes the pause outlast a session.
ALONE_LIST  = testmove
# Three lists of similar duration run side by side. Only the first mostly computes; the others mostly wait for processes.
FIRST_LIST  = $(suite-plain) $(suite-simulator) $(suite-release-files)
SECOND_LIST = $(suite-processes) $(suite-machines)

ifeq ($(TIER),release)
suite-plain         += lint-modules lint-peers mutations
suite-processes     += testdiscovery
suite-machines      += testvm
suite-programs      += testmodule testvault testwine
suite-release-files += testpackage
NIGHTLY_ENV := HOLDFAST_SWEEP=all
else
# The soak and the random faults have no list of cases to draw from, so their sample is a shorter run.
NIGHTLY_ENV := HOLDFAST_SWEEP=sample SCALE=$${SCALE:-0.05} $(if $(FAULT_SEED)$(FAULT_VIRTUAL),,FAULT_TIME=$${FAULT_TIME:-4m})
endif

# The short tier leaves out most of test/, and the packages whose tests need the emulator, an SSH server or many host agents.
# bench and clients are separate modules.
TEST_DIRS  := $(filter-out ./test/bench/ ./test/clients/ ./test/internal/,$(wildcard ./test/*/ ./test/internal/*/))
SHORT_DIRS := ./test/cluster/ $(SIM)/ ./test/docs/ ./test/figures/ ./test/operations/ ./test/sample/ ./test/security/ \
  $(patsubst %,./test/internal/%/,baddisk judge mutations page schedule simdisk workload)
TEST_TOOLS := $(addsuffix ...,$(filter-out $(SHORT_DIRS),$(TEST_DIRS)))
FULL_ONLY  := $(TEST_TOOLS) $(GCE) ./internal/cluster/platform/sshhost ./internal/cluster/platform/local ./hostagent/agent

# The short tier runs the short form of the unit tests. The full tier runs their long form, except in packages that one
# of its suites covers. make lint tests docs/reference. The short tier starts no machine or container that could keep a
# mount in use, so its packages share one namespace, and Go can skip those that a change does not affect.
UNIT_ARGS = $(if $(FULL),ELSEWHERE='./docs/reference ./test/gce $(SWEEPS) $(RACE_CORE)',SHORT=1 ISOLATED= ELSEWHERE='./docs/reference $(FULL_ONLY)')
SUBMAKE   = --no-print-directory -o build -o deps -o terraform

.PHONY: test test-all nightly nightly-suites $(NIGHTLY_SUITES) mutations
test: ### run the tests (TIER=short, full, nightly or release; short needs no root)
	@$(MAKE) --no-print-directory -j2 $(if $(FULL),deps-all,deps) build terraform $(BIN)/testreport
	@: > $(SKIPPED)
	@$(if $(FULL),,$(UNSHARE)) $(MAKE) $(SUBMAKE) -j2 lint unit $(UNIT_ARGS)
	@$(MAKE) $(SUBMAKE) -j2 $(if $(FULL),compat) testacc-short
ifneq ($(FULL),)
	@$(MAKE) $(SUBMAKE) -o deps-tests -o deps-containers -o deps-race -j2 $(FULL_SUITES) SHORT=1 ELSEWHERE='$(RACE_CORE)'
endif
ifneq ($(filter nightly release,$(TIER)),)
	@$(MAKE) --no-print-directory nightly
endif
	@$(MAKE) $(SUBMAKE) skipped
	@echo "make test passed: the $(TIER) tier."$(if $(FULL),," TIER=full adds the slower tests and the end-to-end tests.")

test-all: test ## the same as make test TIER=full
	@:

nightly: deps-race $(BIN)/testreport ## only the suites that the nightly tier adds, or with TIER=release that tier; continues after a failure (SUITES="suite-machines fuzz")
	@$(NIGHTLY_ENV) HOLDFAST_SAMPLE=$(SAMPLE) MAKE="$(MAKE)" scripts/nightly.sh $(BIN)/nightly $(filter $(ALONE_LIST),$(NIGHTLY_TARGETS)) -- \
	  $(filter $(FIRST_LIST),$(NIGHTLY_TARGETS)) -- $(filter $(SECOND_LIST),$(NIGHTLY_TARGETS)) -- \
	  $(filter-out $(ALONE_LIST) $(FIRST_LIST) $(SECOND_LIST),$(NIGHTLY_TARGETS))

$(NIGHTLY_SUITES):
	@$(MAKE) --no-print-directory nightly SUITES=$@

nightly-suites: ## list the suites of make nightly
	@printf '%s\n' $(NIGHTLY_SUITES)

mutations: ## remove one safety mechanism at a time, and print the tier and the test that catch it (MUTATIONS="lineage log-sync"; REACH=3)
	@$(UNSHARE) $(GO) run ./test/internal/mutations -go $(GO) -logs $(BIN)/mutations -reach $(or $(REACH),0) \
	  -short "$$($(call except,./...,$(FULL_ONLY)))" \
	  -full "$$($(call except,./...,$(SWEEPS)))" \
	  -nightly "$$($(GO) list $(SWEEPS))" $(MUTATIONS)
