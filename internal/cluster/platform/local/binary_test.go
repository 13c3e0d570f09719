// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/local"
)

// The test binary is also the holdfast binary that the clusters of these tests
// run, by the name that install gives it. The command line links this package, so that only a
// package of its own can link both.
func TestMain(m *testing.M) {
	if strings.HasPrefix(filepath.Base(os.Args[0]), local.BinaryPrefix) {
		os.Exit(cli.Run(context.Background(), os.Args[1:], cli.Env{
			Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv, Version: "test",
		}))
	}
	os.Exit(local.Main(m))
}
