// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command hostagent is cmd/holdfast under its 0.1.0 name. It exists for builds that still refer to this directory.
package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// version is set by the linker in builds that use make.
var version string

func main() {
	os.Exit(cli.Run(context.Background(), os.Args[1:], cli.Env{
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv, Version: build.Version(version),
		Name: filepath.Base(os.Args[0]),
	}))
}
