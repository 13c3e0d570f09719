// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
)

// Roles of the processes of a node.
const (
	roleAgent  = "agent"
	roleEngine = "engine"
)

// errBlocked is returned for a process that does not exit after SIGKILL.
var errBlocked = errors.New("it was killed but is blocked in the kernel by an unresponsive disk or a frozen file system")

// process is an agent or an engine of this cluster.
type process struct {
	supervise.Identity
	role, node string
	exe        string // path of its binary; empty if /proc no longer reports it
}

func (p process) String() string {
	return fmt.Sprintf("the %s of node %s (pid %d)", p.role, p.node, p.PID)
}

// processes returns the cluster's agents and engines from two sources. Scanning /proc finds a process that was never
// recorded. The agents' records find a process that was killed but is blocked in the kernel, which no longer has a
// command line.
func (l *Local) processes() ([]process, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var found []process
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		if p, ok := l.inspect(pid); ok {
			found = append(found, p)
		}
	}
	for _, role := range []string{roleAgent, roleEngine} {
		recorded, err := filepath.Glob(filepath.Join(globQuote(l.nodesDir()), "*", role+"-process.json"))
		if err != nil {
			return nil, err
		}
		for _, path := range recorded {
			p := process{role: role, node: filepath.Base(filepath.Dir(path))}
			b, err := os.ReadFile(path)
			if err != nil || json.Unmarshal(b, &p.Identity) != nil || p.PID <= 1 {
				continue // rely on the scan of /proc
			}
			if !slices.ContainsFunc(found, func(f process) bool { return f.Identity == p.Identity }) && alive(p.Identity) {
				found = append(found, p)
			}
		}
	}
	return found, nil
}

// inspect identifies the process with the given PID, if it belongs to this cluster.
func (l *Local) inspect(pid int) (process, bool) {
	if _, ok := l.observe(pid); !ok {
		return process{}, false
	}
	// Take the identity and then inspect the process again. If the PID was reused in between, the identity is stale and
	// the new process is never signalled.
	id, err := supervise.Identify(pid)
	if err != nil {
		return process{}, false
	}
	p, ok := l.observe(pid)
	p.Identity = id
	return p, ok
}

// observe reads the command line and the binary that a pid has now.
func (l *Local) observe(pid int) (p process, ok bool) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return process{}, false
	}
	p.role, p.node, ok = l.parseCommand(strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00"))
	if !ok {
		return process{}, false
	}
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	p.exe = strings.TrimSuffix(exe, " (deleted)")
	ours := strings.HasPrefix(p.exe, filepath.Join(l.binDir(), binaryPrefix)) || filepath.Dir(p.exe) == l.nodeDir(p.node) // an engine runs from its node's directory
	return p, err == nil && ours
}

// parseCommand reads the command line of an agent or engine of this directory.
func (l *Local) parseCommand(args []string) (role, node string, ok bool) {
	if len(args) < 4 {
		return "", "", false
	}
	flag := map[string]string{roleAgent: "-dir", roleEngine: "-config-file"}[args[1]]
	i := slices.Index(args, flag)
	if flag == "" || i < 0 || i+1 >= len(args) {
		return "", "", false
	}
	rest, ok := strings.CutPrefix(args[i+1], l.nodesDir()+"/")
	node, _, _ = strings.Cut(rest, "/")
	return args[1], node, ok && validName(node)
}

// alive reports whether the process exists, even if it is blocked in the kernel.
func alive(id supervise.Identity) bool {
	p, err := supervise.Open(id)
	if err != nil {
		return !errors.Is(err, supervise.ErrGone)
	}
	_ = p.Close() // opened only as a probe
	return true
}

// stopProcess sends SIGTERM to a process, waits for the duration gentle, and then sends SIGKILL. It returns errBlocked if
// the process still exists after it has also waited for the duration hard.
func stopProcess(ctx context.Context, p process, gentle, hard time.Duration) error {
	fd, err := supervise.Open(p.Identity)
	if errors.Is(err, supervise.ErrGone) {
		return nil
	}
	if err != nil {
		return err
	}
	ended := make(chan struct{}) // closed by the watcher
	go func() {                  // stopped by the deferred Close
		defer close(ended)
		_ = fd.Wait() // fails only after Close
	}()
	defer func() { _ = fd.Close(); <-ended }()
	for _, step := range []struct {
		signal syscall.Signal
		bound  time.Duration
	}{{syscall.SIGTERM, gentle}, {syscall.SIGKILL, hard}} {
		if err := fd.Signal(step.signal); err != nil {
			return err
		}
		select {
		case <-ended:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(step.bound):
		}
	}
	return errBlocked
}
