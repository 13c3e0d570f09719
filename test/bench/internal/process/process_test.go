// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package process

import (
	"path/filepath"
	"testing"
	"time"
)

// With keep set, a node is restarted until it is stopped.
func TestKeptProcess(t *testing.T) {
	dir := t.TempDir()
	p, err := Start([]string{"sh", "-c", "if test -e " + dir + "/second; then exec sleep 60; fi; touch " + dir + "/second"}, filepath.Join(dir, "log"), true)
	if err != nil {
		t.Fatal(err)
	}
	first := p.pid()
	for end := time.Now().Add(20 * time.Second); p.Restarts() == 0 || p.pid() == first; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the process was not restarted")
		}
	}
	p.Stop()
	<-p.Done()
	if p.Restarts() != 1 {
		t.Errorf("%d restarts, want one", p.Restarts())
	}
}

func TestUsage(t *testing.T) {
	p, err := Start([]string{"sh", "-c", "echo started; exec sleep 600"}, filepath.Join(t.TempDir(), "log"), false)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	for end := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		u, err := Total(p)
		if err == nil && u.CPU > 0 && u.Sleeps > 0 && u.Resident > 0 && u.Peak >= u.Resident && p.Written() == int64(len("started\n")) {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the process used %+v and wrote %d bytes: %v", u, p.Written(), err)
		}
	}
	if p.Kill(); p.Exited() == nil {
		t.Error("a killed process has not exited")
	}
	if _, err := Total(p); err == nil {
		t.Error("a killed process has a usage")
	}
}
