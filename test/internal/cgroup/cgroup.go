// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cgroup limits the CPU time of processes. It needs root.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

const (
	root = "/sys/fs/cgroup"
	// periodMicros is the kernel's default.
	periodMicros = 100_000
)

// A Group is the directory of a control group of either version.
type Group string

// New creates a group with a quota, in CPUs. The caller must remove it.
func New(name string, cpus float64) (Group, error) {
	micros := int(cpus * periodMicros)
	parent, file, quota := filepath.Join(root, "cpu"), "cpu.cfs_quota_us", strconv.Itoa(micros)
	if _, err := os.Stat(filepath.Join(parent, file)); err != nil { // version 2
		parent, file, quota = root, "cpu.max", fmt.Sprint(micros, periodMicros)
	}
	dir := filepath.Join(parent, fmt.Sprintf("holdfast-bench-%d-%s", os.Getpid(), name))
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", fmt.Errorf("creating a cgroup: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, file), []byte(quota), 0); err != nil {
		return "", errors.Join(fmt.Errorf("setting a CPU quota: %w", err), os.Remove(dir))
	}
	return Group(dir), nil
}

// Check returns why this process cannot create groups, or nil.
func Check() error {
	g, err := New("check", 1)
	if err != nil {
		return err
	}
	return g.Remove()
}

// Wrap returns a command line that enters the group first, so that the program sees its quota at its start.
func (g Group) Wrap(argv []string) []string {
	return append([]string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(string(g), "cgroup.procs")}, argv...)
}

// Remove requires that the group's processes have exited.
func (g Group) Remove() error { return os.Remove(string(g)) }
