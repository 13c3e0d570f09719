// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package harness

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// With Restart set, a node is restarted until it is stopped.
func TestKeptProcess(t *testing.T) {
	dir := t.TempDir()
	const script = "if test -e second; then exec sleep 60; fi; touch second"
	p, err := Start([]string{"sh", "-c", script}, Options{Log: filepath.Join(dir, "log"), Dir: dir, Restart: true})
	if err != nil {
		t.Fatal(err)
	}
	first := p.PID()
	wait.Within(t, 20*time.Second, "a restart", func() bool { return p.Restarts() > 0 && p.PID() != first })
	p.Stop()
	<-p.Done()
	if p.Restarts() != 1 {
		t.Errorf("%d restarts, want one", p.Restarts())
	}
}

func TestUsage(t *testing.T) {
	p, err := Start([]string{"sh", "-c", "echo started; exec sleep 600"}, Options{Log: filepath.Join(t.TempDir(), "log")})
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

func TestLog(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	for _, tc := range []struct {
		text   string
		append bool
		want   string
	}{
		{"a", false, "a"},
		{"b", true, "ab"},
		{"panic: c\ngoroutine 1\n" + strings.Repeat("frame\n", 1000), false, "panic: c"},
	} {
		p, err := Start([]string{"sh", "-c", `printf %s "$TEXT"`}, Options{Log: log, Append: tc.append, Env: []string{"TEXT=" + tc.text}})
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Wait(); err != nil || p.Tail() != tc.want {
			t.Errorf("got %q, %v; want %q", p.Tail(), err, tc.want)
		}
	}
}
