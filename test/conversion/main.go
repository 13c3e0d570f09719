// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command conversion measures what a plain HTTP client sees while a local cluster converts its logs from wal to boltdb
// and back. It uses `holdfast cluster apply`, which runs the same steps as Terraform.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const clusterFile = `name = "conversion"
local = { directory = "cluster" }
nodes = { a = {}, b = {}, c = {} }
stores = [{ disk = { size_gb = 10 }, filesystem = "ext4" }]
side_disk = { size_gb = 25 }
wal_failover = { mode = "side-disk" }
raft_logstore = { backend = %q }
deletion_protection = false
`

func main() {
	binary := flag.String("holdfast", "bin/holdfast", "the holdfast `binary`")
	rate := flag.Uint("rate", 200, "writes per second")
	limit := flag.Duration("limit", 100*time.Millisecond, "exit with status 1 if a write fails or takes longer than this")
	verbose := flag.Bool("v", false, "show the progress of each apply")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, cluster{binary: *binary, verbose: *verbose}, time.Second/time.Duration(max(*rate, 1)), *limit)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "conversion:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, c cluster, interval, limit time.Duration) (err error) {
	if c.dir, err = os.MkdirTemp("", "conversion"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.destroy(context.WithoutCancel(ctx))) }()
	endpoints, err := c.apply(ctx, "wal")
	if err != nil {
		return err
	}
	w := newWriter(endpoints)
	report("no change", w.during(ctx, interval, func() { time.Sleep(5 * time.Second) }), limit) // the machine's own noise
	missed := 0
	for _, backend := range []string{"boltdb", "wal"} {
		writes := w.during(ctx, interval, func() { _, err = c.apply(ctx, backend) })
		if err != nil {
			return err
		}
		missed += report("to "+backend, writes, limit)
	}
	if missed > 0 {
		return fmt.Errorf("%d writes failed or took longer than %v", missed, limit)
	}
	return nil
}

type cluster struct {
	binary, dir string
	verbose     bool
}

func (c cluster) file() string { return filepath.Join(c.dir, "cluster.hcl") }

// apply returns the URLs of the nodes.
func (c cluster) apply(ctx context.Context, backend string) ([]string, error) {
	if err := os.WriteFile(c.file(), fmt.Appendf(nil, clusterFile, backend), 0o600); err != nil {
		return nil, err
	}
	out, err := c.command(ctx, "cluster", "apply", "-auto-approve", "-json", c.file())
	if err != nil {
		return nil, err
	}
	var result struct{ Endpoints struct{ A, B, C string } }
	err = json.Unmarshal(out, &result)
	return []string{result.Endpoints.A, result.Endpoints.B, result.Endpoints.C}, err
}

func (c cluster) destroy(ctx context.Context) error {
	if _, err := c.command(ctx, "cluster", "destroy", "-auto-approve", c.file()); err != nil {
		return err // the directory may still have mounts
	}
	return os.RemoveAll(c.dir)
}

func (c cluster) command(ctx context.Context, args ...string) ([]byte, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, c.binary, args...)
	if cmd.Stderr = &stderr; c.verbose {
		cmd.Stderr = os.Stderr
	}
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%v: %w\n%s%s", cmd, err, &stderr, out) // with -json, errors are on stdout
	}
	return out, nil
}
