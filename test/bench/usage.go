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

// usage is what the nodes of a system have used so far, as the kernel counts it.
type usage struct {
	cpu    time.Duration
	sleeps int64 // times that a thread went to sleep, and had to be woken
	peak   int64 // bytes of memory
}

func (s *system) usage() (u usage, err error) {
	for _, p := range s.processes {
		if err := u.add(fmt.Sprintf("/proc/%d", p.pid())); err != nil {
			return u, err
		}
	}
	return u, nil
}

// add adds the process of a directory in /proc.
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

// status is a number in the status of a process or thread; 0 where that has ended.
func status(dir, name string) (n int64) {
	all, _ := os.ReadFile(dir + "/status")
	_, rest, _ := strings.Cut(string(all), "\n"+name+":")
	_, _ = fmt.Sscan(rest, &n)
	return n
}
