// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package build reports the version of the running binary and explains how to obtain the holdfast binary.
package build

import (
	"cmp"
	"runtime/debug"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// development is the version of every build that is not a release. GNUmakefile reads it from this line.
const development = "0.7.0-dev"

// untagged matches the module version of a commit without a tag, or of a modified checkout.
var untagged = lazyregexp.New(`\d{14}-[0-9a-f]{12}$|\+dirty$`)

// Version returns the version that the linker set. Without one, it returns the tag that was built, as by
// `go install MODULE@VERSION`, or else the development version.
func Version(linked string) string {
	module := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main.Version
	}
	own, _ := stamped([]byte(stamp))
	return choose(cmp.Or(linked, own), module)
}

func choose(linked, module string) string {
	switch {
	case linked != "":
		return linked
	case module == "", module == "(devel)", untagged.MatchString(module):
		return development
	}
	return strings.TrimPrefix(module, "v") // as releases name it
}

// ConsulVersion is the release of Consul whose HTTP API Holdfast implements. It is reported in the fields by which
// Consul's clients decide which features to use.
const ConsulVersion = "1.22.0"

// InstallHint returns instructions for obtaining the holdfast binary for arch, a GOARCH value. An empty arch means amd64.
func InstallHint(arch string) string {
	return "Get holdfast for Linux from https://github.com/holdfastdb/terraform-provider-holdfast/releases, or build it in the source: " +
		"CGO_ENABLED=0 GOOS=linux GOARCH=" + shell.Word(cmp.Or(arch, "amd64")) + " go build -o holdfast ./cmd/holdfast."
}
