// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build unix

package sshhost

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// tunneled returns hosts that share a limit, and the IDs of all proxy commands that they have started.
func tunneled(t *testing.T, s *server, hosts, limit int) (all []*Host, pids func() []int) {
	t.Helper()
	cfg, pids := scripted(t, s, `exec "$@"`)
	cfg.Tunnels = NewTunnels(limit)
	for range hosts {
		all = append(all, newHost(t, cfg))
	}
	return all, pids
}

func alive(pids []int) []int {
	return slices.DeleteFunc(pids, func(pid int) bool { return syscall.Kill(pid, 0) != nil })
}

// Without Config.Tunnels, six processes exist.
func TestTunnelsLimitProcesses(t *testing.T) {
	t.Parallel()
	const limit = 2
	hosts, pids := tunneled(t, startServer(t, serverOptions{}), 6, limit)
	var wg sync.WaitGroup
	for _, h := range slices.Repeat(hosts, 2) {
		wg.Go(func() {
			if _, err := h.Run(within(t), Command{Script: "true"}); err != nil {
				t.Error(err)
			}
			if running := alive(pids()); len(running) > limit {
				t.Errorf("the processes %v exist", running)
			}
		})
	}
	wg.Wait()
}

func TestTunnelsCloseOnlyTheLongestIdle(t *testing.T) {
	t.Parallel()
	s := startServer(t, serverOptions{})
	hosts, pids := tunneled(t, s, 4, 3)
	channel, err := hosts[0].DialContext(within(t), "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(s.Port)))
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range []int{1, 2, 2, 1} {
		output(t, hosts[i], "true")
	}
	if started := pids(); len(started) != 3 {
		t.Fatalf("three hosts have started the processes %v", started)
	}
	if hosts[0].cfg.Tunnels.Raise(0) {
		t.Error("a connection was closed within the limit")
	}
	output(t, hosts[3], "true")
	if !hosts[0].cfg.Tunnels.Raise(0) {
		t.Error("the closed connection is not reported")
	}
	if all := pids(); !slices.Equal(alive(pids()), []int{all[0], all[1], all[3]}) {
		t.Errorf("of %v, the processes %v exist", all, alive(pids()))
	}
	if err := channel.Close(); err != nil {
		t.Error(err)
	}
	for _, i := range []int{1, 3, 2} {
		output(t, hosts[i], "true")
	}
	reaped(t, pids()[:1])
}

func TestTunnelsServeTheMostUrgentFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Endpoint: Endpoint{User: "u", Address: "unused", HostKey: HostKey{Unverified: true}}, Tunnels: NewTunnels(1)}
		release, err := newHost(t, cfg).Hold(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var order []string // guarded by the only slot
		var wg sync.WaitGroup
		queue := func(name string, timeout time.Duration, wait func(*Host, context.Context) (func(), error)) {
			h := newHost(t, cfg)
			wg.Go(func() {
				ctx := t.Context()
				if timeout > 0 {
					limited, cancel := context.WithTimeout(ctx, timeout)
					defer cancel()
					ctx = limited
				}
				if release, err := wait(h, ctx); err == nil {
					order = append(order, name)
					release()
				}
			})
			synctest.Wait()
		}
		queue("first sweep", 0, (*Host).Reserve)
		queue("second sweep", 0, (*Host).Reserve)
		queue("lookup", time.Minute, (*Host).Reserve)
		queue("expired", time.Second, (*Host).Hold)
		queue("request", 0, (*Host).Hold)
		time.Sleep(2 * time.Second)
		release()
		wg.Wait()
		if want := []string{"request", "lookup", "first sweep", "second sweep"}; !slices.Equal(order, want) {
			t.Errorf("got %q, want %q", order, want)
		}
	})
}

func TestShell(t *testing.T) {
	t.Parallel()
	cfg := startServer(t, serverOptions{}).config()
	h := newHost(t, cfg)
	var out, messages bytes.Buffer
	err := h.Shell(within(t), Shell{Line: "cat; echo failed >&2; exit 7", Stdin: strings.NewReader("input"), Stdout: &out, Stderr: &messages})
	if exitCode(err) != 7 || out.String() != "input" || !strings.Contains(messages.String(), "failed") {
		t.Errorf("%q and %q: %v", &out, &messages, err)
	}
	out.Reset()
	err = h.Shell(within(t), Shell{Line: "stty size", Stdout: &out, Terminal: &Terminal{Type: "xterm", Size: WindowSize{Columns: 100, Rows: 30}}})
	if err != nil || !strings.Contains(out.String(), "30 100") {
		t.Errorf("on a terminal: %q, %v", &out, err)
	}
	cfg.Forced = true
	if err := newHost(t, cfg).Shell(within(t), Shell{}); !errors.Is(err, ErrReadOnly) {
		t.Errorf("as an observer: %v", err)
	}
}
