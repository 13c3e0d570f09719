# Targets that build a release. GNUmakefile includes this file.

.PHONY: package
package: $(BIN)/nfpm ## the files of a release in bin/release: archives, .deb, .rpm, checksums (VERSION=1.2.3, ALL=1: every platform)
	@SOURCE_DATE_EPOCH=$${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct 2>/dev/null)} CGO_ENABLED=0 \
	  $(GO) run -trimpath ./internal/release -version $(VERSION) -nfpm $(BIN)/nfpm -out $(BIN)/release $(if $(ALL),-all)

$(BIN)/nfpm: tools/nfpm/go.mod tools/nfpm/go.sum
	@mkdir -p $(BIN)
	@cd tools/nfpm && $(GO) build -o $@ github.com/goreleaser/nfpm/v2/cmd/nfpm
