// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

// Command capture records everything that block device discovery reads on this machine, and lsblk's output, in a txtar
// file for the tests:
//
//	go run ./hostagent/blockdev/capture hostagent/blockdev/testdata/NAME.txtar
//
// Run it as root if blkid has to read devices. Without lsblk the machine is still recorded, but the tests have no
// output to compare with. The file contains the machine's serial numbers, labels and UUIDs, so review it before you
// share it.
//
// Names in the archive start with sys/, proc/, udev/ or dev/. The name "a -> b" is a symbolic link, and a name with a
// trailing slash is a directory. blkid/PATH and statfs/PATH hold query results, and lsblk.txt and lsblk.json hold
// lsblk's output.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/tools/txtar"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "capture:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) != 1 {
		return errors.New("usage: capture FILE.txtar")
	}
	r := newRecord()
	host := blockdev.Host()
	roots := blockdev.Roots{
		Sys:  r.tree("sys", "/sys"),
		Proc: r.tree("proc", "/proc"),
		Udev: r.tree("udev", "/run/udev"),
		Dev:  r.tree("dev", "/dev"),
		Probe: func(ctx context.Context, path string) (blockdev.Properties, error) {
			p, err := host.Probe(ctx, path)
			if err == nil {
				err = r.answer("blkid", path, p)
			}
			return p, err
		},
		Identify: host.Identify, // not recorded: the archive cannot hold binary data
		Usage: func(ctx context.Context, point string) (blockdev.Usage, error) {
			u, err := host.Usage(ctx, point)
			if err == nil {
				err = r.answer("statfs", point, u)
			}
			return u, err
		},
	}
	devices, err := blockdev.Discover(ctx, roots)
	if err != nil {
		return err
	}
	for name, options := range map[string][]string{"lsblk.txt": nil, "lsblk.json": {"--json", "--bytes", "--output-all"}} {
		cmd := exec.CommandContext(ctx, "lsblk", options...)
		cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8")
		out, err := cmd.Output()
		if errors.Is(err, exec.ErrNotFound) {
			fmt.Fprintln(os.Stderr, "capture: lsblk is not installed: its output is omitted")
			break
		}
		if err != nil {
			return fmt.Errorf("running lsblk: %w", err)
		}
		r.put(name, out)
	}
	if err := os.WriteFile(args[0], txtar.Format(r.archive()), 0o644); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "%d devices, %d files in %s\n", len(devices), r.len(), args[0])
	return nil
}

// answer records the result of a query to a device or file system.
func (r *record) answer(kind, about string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	r.put(filepath.Join(kind, strings.TrimPrefix(about, "/"), "answer.json"), data)
	return nil
}
