// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// The network drops all packets, without a close or reset. This test hangs without the keepalive's check for silence.
func TestSilentPeer(t *testing.T) {
	s := startServer(t, serverOptions{})
	r := startRelay(t, s.Port)
	cfg := through(r, s.config())
	cfg.Keepalive = Keepalive{Interval: 20 * time.Millisecond, Dead: 300 * time.Millisecond}
	h := newHost(t, cfg)
	if err := h.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.Silent.Store(true)
	_, err := h.Run(within(t), Command{Args: []string{"true"}})
	wantError(t, err, ErrConnectionLost)
	wantError(t, err, ErrSilent)

	h.cfg.Keepalive.Dead = time.Minute // the next connection must outlast a pause of this process
	r.Silent.Store(false)
	if got := output(t, h, "echo again"); got != "again" {
		t.Errorf("got %q", got)
	}
}

// The machine disappears behind a jump host that keeps responding. This test hangs if silence is measured on the
// connection to the jump host.
func TestSilentPeerBehindJump(t *testing.T) {
	jump, machine := startServer(t, serverOptions{}), startServer(t, serverOptions{})
	r := startRelay(t, machine.Port)
	cfg := through(r, machine.config())
	cfg.Jump = []Endpoint{jump.endpoint()}
	cfg.Keepalive = Keepalive{Interval: 20 * time.Millisecond, Dead: 300 * time.Millisecond}
	h := newHost(t, cfg)
	if err := h.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.Silent.Store(true)
	stop := make(chan struct{}) // closed below
	var talk sync.WaitGroup
	talk.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(20 * time.Millisecond):
				_, _, _ = h.mu.conn.chain[0].SendRequest("keepalive@openssh.com", true, nil)
			}
		}
	})
	_, err := h.Run(within(t), Command{Args: []string{"true"}})
	close(stop)
	talk.Wait()
	wantError(t, err, ErrSilent)
}

// An idle machine is not considered dead. The command runs for longer than Dead, which in turn exceeds any expected
// pause of either process.
func TestQuietPeer(t *testing.T) {
	s := startServer(t, serverOptions{})
	cfg := s.config()
	cfg.Keepalive = Keepalive{Interval: 50 * time.Millisecond, Dead: 2700 * time.Millisecond}
	h := newHost(t, cfg)
	mark := filepath.Join(t.TempDir(), "mark")
	if _, err := h.Run(within(t), Command{Args: []string{"sh", "-c", "sleep 3; : > " + mark}}); err != nil {
		t.Fatal(err)
	}
	if n := s.Accepted.Load(); n != 1 {
		t.Errorf("%d connections", n)
	}
}
