# `make help` lists the targets. Those for tests, benchmarks and releases are in make/. scripts/deps.sh installs the
# programs that a target needs and Go cannot build.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

export GO ?= go
BIN     := $(CURDIR)/bin
VERSION ?= $(shell sed -n 's/^const development = "\(.*\)"/\1/p' internal/shared/build/version.go)
LDFLAGS := -s -w -X main.version=$(VERSION) -X github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build.stamp=holdfast-version:$(VERSION);
EXAMPLE := examples/local

# Builds, tests and the linter use the same settings, and so share the build cache.
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out -trimpath,$(shell $(GO) env GOFLAGS)) -trimpath

# $TERRAFORM, or one on PATH, or OpenTofu built from tools/go.mod.
TERRAFORM ?= $(firstword $(shell command -v terraform) $(shell command -v tofu) $(BIN)/tofu)
TOFU      := $(filter $(BIN)/tofu,$(TERRAFORM))
# Terraform uses the provider that was just built, for either registry host.
export TF_CLI_CONFIG_FILE := $(BIN)/dev.tfrc
export TF_IN_AUTOMATION := 1
export CHECKPOINT_DISABLE := 1
export HOLDFAST_BINARY := $(BIN)/holdfast
export TF_ACC_TERRAFORM_PATH := $(TERRAFORM)

# This command prints the path of a tool, and installs it first if necessary.
TOOL := scripts/tool.sh $(BIN)/tools

# Use colours only on a terminal.
NOCOLOR := $(if $(MAKE_TERMOUT),,-no-color)

# Variables of examples/local: make apply BACKEND=boltdb FAILOVER_MODE=disabled …
TFVARS := $(if $(BACKEND),-var backend=$(BACKEND)) \
          $(if $(FAILOVER_MODE),-var failover_mode=$(FAILOVER_MODE)) \
          $(if $(NODE_NAMES),-var 'node_names=$(NODE_NAMES)') \
          $(if $(DIRECTORY),-var directory=$(DIRECTORY))

# The directory of the cluster of examples/local.
PLACE := $(if $(filter /%,$(DIRECTORY)),$(DIRECTORY),$(EXAMPLE)/$(or $(DIRECTORY),.holdfast))

.PHONY: help
help:
	@grep -hE '^[a-z][a-z-]*:.* ## ' $(MAKEFILE_LIST) | sed -E 's/:[^#]*## /\t/' | awk -F'\t' '{printf "  make %-11s %s\n", $$1, $$2}'

# ---- build -------------------------------------------------------------------

.PHONY: build
build: ## bin/holdfast (agent, engine, command line) and the provider
	@$(GO) build -ldflags '$(LDFLAGS)' -o $(BIN)/holdfast ./cmd/holdfast
	@$(GO) build -ldflags '$(LDFLAGS)' -o $(BIN)/terraform-provider-holdfast .
	@printf 'provider_installation {\n  dev_overrides {\n    "registry.terraform.io/holdfastdb/holdfast" = "%s"\n    "registry.opentofu.org/holdfastdb/holdfast" = "%s"\n  }\n  direct {}\n}\n' '$(BIN)' '$(BIN)' >$(TF_CLI_CONFIG_FILE)

$(BIN)/tofu: tools/go.mod tools/go.sum
	@echo "No terraform or tofu on PATH: building OpenTofu into bin/ (once, some minutes). Set TERRAFORM=/path/to/terraform to use another." >&2
	@cd tools && $(GO) build -o $@ github.com/opentofu/opentofu/cmd/tofu

.PHONY: deps
deps: ## install missing Debian packages for disk management
	@scripts/deps.sh disks

.PHONY: install
install: ## install both binaries into GOBIN
	$(GO) install -ldflags '$(LDFLAGS)' . ./cmd/holdfast

# ---- a cluster on this machine -----------------------------------------------

.PHONY: run
run: apply ## build, apply examples/local, show its status, write a key and read it from another node
	@scripts/tour.sh "$(TERRAFORM)" $(EXAMPLE) $(BIN)/holdfast

.PHONY: apply
apply: build deps $(TOFU) ## apply examples/local again (BACKEND=, FAILOVER_MODE=, NODE_NAMES=, DIRECTORY=)
	@$(TERRAFORM) -chdir=$(EXAMPLE) apply -auto-approve -input=false $(NOCOLOR) $(TFVARS)

.PHONY: plan
plan: build $(TOFU) ## terraform plan -detailed-exitcode on examples/local: 0 means no changes, 2 means changes
	@$(TERRAFORM) -chdir=$(EXAMPLE) plan -detailed-exitcode -input=false $(NOCOLOR) $(TFVARS)

.PHONY: drift
drift: build $(TOFU) ## stop one engine of make run and show the drift in a plan; make apply restarts it
	@scripts/drift.sh "$(TERRAFORM)" $(EXAMPLE) $(PLACE) $(NOCOLOR) $(TFVARS)

.PHONY: stop
# The refresh before a destroy is a plan, which may be refused without the variables of the last apply. It is skipped,
# because the state has everything that must be destroyed.
stop: build $(TOFU) ## destroy the cluster of make run and remove its files
	@$(TERRAFORM) -chdir=$(EXAMPLE) destroy -refresh=false -auto-approve -input=false $(NOCOLOR) $(TFVARS)

.PHONY: drill
drill: build ## as root: stall the leader's data disk for 5 s under load, in the cluster of make run (DRILL_ARGS="-node all", DIRECTORY=)
	@$(BIN)/holdfast drill stall -directory $(PLACE) $(DRILL_ARGS)

# ---- a cluster on an emulated Compute Engine -----------------------------------

.PHONY: run-gce plan-gce stop-gce
run-gce: build $(TOFU) ## as root: apply examples/gce to an emulator, with containers as machines; needs no account
	@scripts/deps.sh containers
	@scripts/gce.sh run "$(TERRAFORM)" $(BIN)

plan-gce: build $(TOFU) ## terraform plan -detailed-exitcode on the cluster of make run-gce
	@scripts/gce.sh plan "$(TERRAFORM)" $(BIN)

stop-gce: build $(TOFU) ## destroy the cluster of make run-gce, and stop the emulator
	@scripts/gce.sh stop "$(TERRAFORM)" $(BIN)

# ---- everything else ---------------------------------------------------------

.PHONY: clean
clean: ## remove build output (does not stop a running cluster: run make stop first)
	rm -rf $(BIN)

include make/release.mk make/test.mk make/long.mk make/lint.mk make/bench.mk
