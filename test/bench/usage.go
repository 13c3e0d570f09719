// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// usage is the cumulative resource usage of a system's nodes, as reported by the kernel.
type usage struct {
	cpu    time.Duration
	sleeps int64 // voluntary context switches
	peak   int64 // peak memory in bytes
}

func (s *system) usage() (u usage, err error) {
	for _, p := range s.processes {
		if err := u.add(fmt.Sprintf("/proc/%d", p.pid())); err != nil {
			return u, err
		}
	}
	return u, nil
}

// add adds the usage of the process with the given /proc directory.
func (u *usage) add(dir string) error {
	stat, err := os.ReadFile(dir + "/stat")
	if err != nil {
		return err
	}
	// The name in parentheses may hold anything; utime and stime are the
	// 12th and 13th field after it.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) < 13 {
		return fmt.Errorf("%s/stat: %d fields after the name", dir, len(fields))
	}
	for _, f := range fields[11:13] {
		ticks, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return err
		}
		u.cpu += time.Duration(ticks) * time.Second / 100 // USER_HZ is 100 on every Linux that Go runs on
	}
	u.peak += status(dir, "VmHWM") << 10
	threads, err := filepath.Glob(dir + "/task/*")
	for _, thread := range threads {
		u.sleeps += status(thread, "voluntary_ctxt_switches")
	}
	return err
}

// status returns a numeric field from the status file of a process or thread, or 0 if it has exited.
func status(dir, name string) (n int64) {
	all, _ := os.ReadFile(dir + "/status")
	_, rest, _ := strings.Cut(string(all), "\n"+name+":")
	_, _ = fmt.Sscan(rest, &n)
	return n
}
