# Targets that build, sign and check a release: contributing/releases.md. GNUmakefile includes this file.

# Commands that print the path of a tool, and install it first if necessary.
FIND_GORELEASER := $(TOOL) goreleaser 2.11.2
FIND_ACTIONLINT := $(TOOL) actionlint 1.7.12
FIND_TERRAFORM  := $(TOOL) terraform 1.15.5
FIND_OPENTOFU   := $(TOOL) tofu 1.11.5 opentofu
GOVULNCHECK     := golang.org/x/vuln/cmd/govulncheck@v1.7.0

ALL_PLATFORMS := linux_amd64 linux_arm64 darwin_amd64 darwin_arm64 freebsd_amd64 freebsd_arm64 windows_amd64
PLATFORMS      = $(if $(ALL),$(ALL_PLATFORMS),$(shell $(GO) env GOHOSTOS)_$(shell $(GO) env GOHOSTARCH))

# CONSUL_IMAGE=1 requires the image's variant consul, and 0 omits it. By default it is built if Debian's packages can be downloaded.
.PHONY: package
package: ## the files of a release in bin/release: archives, .deb, .rpm, images, checksums (VERSION=1.2.3, ALL=1: every platform)
	@goreleaser=$$($(FIND_GORELEASER)); CONSUL_IMAGE=$(CONSUL_IMAGE) scripts/package.sh "$$goreleaser" '$(VERSION)' '$(PLATFORMS)' $(BIN)/release

ARCHS := amd64 arm64

.PHONY: image
image: ## the container images, as archives in bin/image; needs no Docker engine (ARCHS="amd64 arm64", VERSION=1.2.3)
	@CONSUL_IMAGE=$(CONSUL_IMAGE) scripts/image.sh '$(VERSION)' '$(LDFLAGS)' '$(ARCHS)' $(BIN)/image

.PHONY: tag
tag: ## tag a release of HEAD, with the guides' links adapted to the registries (VERSION=1.2.3)
	@scripts/tag.sh 'v$(VERSION)'

.PHONY: sign
sign: ## sign the two checksum files in bin/release with a GnuPG key (KEY=fingerprint)
	@scripts/sign.sh $(BIN)/release '$(KEY)'

.PHONY: push-image
push-image: $(BIN)/push-image ## push the images in bin/release as one image per variant (IMAGE=HOST/NAME), after docker login
	@$(BIN)/push-image -repository '$(IMAGE)' $(BIN)/release/holdfast-*-image.tar

$(BIN)/push-image: $(wildcard tools/image/push/*.go) tools/image/go.mod
	@$(GO) -C tools/image build -o $@ ./push
