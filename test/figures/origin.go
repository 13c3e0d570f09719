// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// An origin is what was measured, where and when.
type origin struct {
	Commit  string  `json:"commit"`
	Binary  string  `json:"binary_sha256"`
	Date    string  `json:"date"`
	Machine machine `json:"machine"`
	Etcd    string  `json:"etcd"`
	Smoke   bool    `json:"smoke,omitempty"`
}

type machine struct {
	CPU       string `json:"cpu"`
	Cores     int    `json:"cores"`
	MemoryGiB int    `json:"memory_gib"`
	Kernel    string `json:"kernel"`
}

func (m machine) String() string {
	return fmt.Sprintf("%d cores (%s), %d GiB of memory and Linux %s", m.Cores, m.CPU, m.MemoryGiB, m.Kernel)
}

// continues reports whether runs of o may be added to those of an earlier origin. The commit may differ, because
// committing the runs changes it.
func (o origin) continues(earlier origin) bool {
	return o.Binary == earlier.Binary && o.Machine == earlier.Machine && o.Etcd == earlier.Etcd
}

func currentOrigin(ctx context.Context, bin string) (o origin, err error) {
	binary, err := os.ReadFile(filepath.Join(bin, "holdfast"))
	if err != nil {
		return o, fmt.Errorf("%w: run make figures", err)
	}
	o.Binary, o.Date = fmt.Sprintf("%x", sha256.Sum256(binary)), time.Now().UTC().Format(time.DateOnly)
	if o.Commit, err = currentCommit(ctx); err != nil {
		return o, fmt.Errorf("finding the commit with git: %w", err)
	}
	info, err := buildinfo.ReadFile(filepath.Join(bin, "etcdpeer"))
	if err != nil {
		return o, fmt.Errorf("%w: run make figures", err)
	}
	for _, module := range info.Deps {
		if module.Path == "go.etcd.io/etcd/server/v3" {
			o.Etcd = "etcd " + strings.TrimPrefix(module.Version, "v")
		}
	}
	kibibytes, _ := strconv.Atoi(findInFile("/proc/meminfo", `MemTotal:\s*(\d+)`)) // 0 if it is unknown
	o.Machine = machine{
		CPU: findInFile("/proc/cpuinfo", `model name\s*: (.+)`), Cores: runtime.NumCPU(), MemoryGiB: (kibibytes + 1<<19) >> 20,
		Kernel: findInFile("/proc/sys/kernel/osrelease", `(\d+\.\d+)`),
	}
	return o, nil
}

// currentCommit marks the commit as modified if Go code differs from it.
func currentCommit(ctx context.Context) (string, error) {
	head, err := exec.CommandContext(ctx, "git", "rev-parse", "--short=8", "HEAD").Output()
	if err != nil {
		return "", err
	}
	commit := strings.TrimSpace(string(head))
	changes, err := exec.CommandContext(ctx, "git", "status", "--porcelain", "--", "*.go", "*go.mod").Output()
	if len(changes) > 0 {
		commit += "-modified"
	}
	return commit, err
}

// findInFile returns the group of the pattern's first match, or "unknown".
func findInFile(name, pattern string) string {
	text, _ := os.ReadFile(name) // a missing file has no match
	if m := regexp.MustCompile(pattern).FindSubmatch(text); m != nil {
		return string(m[1])
	}
	return "unknown"
}
