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

// TestMain lets the test binary act as holdfast when it runs under the name that install gives it. It is in the
// external test package because package cli imports this one.
func TestMain(m *testing.M) {
	if strings.HasPrefix(filepath.Base(os.Args[0]), local.BinaryPrefix) {
		os.Exit(cli.Run(context.Background(), os.Args[1:], cli.Env{
			Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv, Version: "test",
		}))
	}
	os.Exit(local.Main(m))
}
