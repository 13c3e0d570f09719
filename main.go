// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Terraform provider holdfastdb/holdfast creates replicated key-value clusters and reconciles them with their
// configuration.
package main

import (
	"flag"
	"log"
	"os"
	runtimedebug "runtime/debug"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider/protocol"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// version is set by the linker in builds that use make.
var version string

// gcPercent trades memory for time: the framework allocates a great deal for each attribute, and little of it stays live.
const gcPercent = 400

func main() {
	debug := flag.Bool("debug", false, "serve until interrupted, for a debugger: prints TF_REATTACH_PROVIDERS")
	flag.Parse()
	if os.Getenv("GOGC") == "" {
		runtimedebug.SetGCPercent(gcPercent)
	}
	if err := protocol.Serve("registry.terraform.io/holdfastdb/holdfast", provider.New(build.Version(version)), *debug); err != nil {
		log.Fatal(err)
	}
}
