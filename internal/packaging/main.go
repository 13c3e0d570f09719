// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command packaging generates the files that .goreleaser.yaml adds to archives and packages and that
// the holdfast binary does not print itself: the agent's systemd files and the third-party licences.
// scripts/package.sh runs it in the root of the repository, with the output directory as its argument.
package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: packaging DIRECTORY")
		os.Exit(2)
	}
	if err := run(context.Background(), os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, dir string) error {
	if err := writeUnits(dir); err != nil {
		return fmt.Errorf("generate the systemd files: %w", err)
	}
	packages, err := linkedPackages(ctx)
	if err != nil {
		return fmt.Errorf("list the linked packages: %w", err)
	}
	text, err := licenses(packages)
	if err != nil {
		return fmt.Errorf("collect the third-party licences: %w", err)
	}
	return os.WriteFile(filepath.Join(dir, "THIRD_PARTY_LICENSES"), text, 0o644)
}

// writeUnits writes the files that `holdfast agent install` writes, without the name of a node.
func writeUnits(dir string) error {
	const placeholder = "packaged"
	set, err := units.MakeAgent(units.Host{Node: placeholder, Binary: "/usr/bin/holdfast", Systemd: units.MinSystemd})
	if err != nil {
		return err
	}
	for _, f := range set.Files {
		text := strings.Replace(f.Text, " of node "+placeholder+"\n", "\n", 1)
		path := filepath.Join(dir, f.Path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(text), f.Mode); err != nil {
			return err
		}
	}
	return nil
}
