// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// interrupter records progress, and cancels a context when a text appears in it.
type interrupter struct {
	progress strings.Builder
	text     string
	cancel   context.CancelFunc
}

func (i *interrupter) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(i.text)) {
		i.cancel()
	}
	return i.progress.Write(p)
}

// The workloads run at the smallest size, without Consul. The last one would wait for the leader to replace a server, so
// an interrupt ends it: the report must still be printed, and no process or file may remain.
func TestWorkloads(t *testing.T) {
	binary := os.Getenv("HOLDFAST_BINARY")
	if binary == "" || os.Getenv("HOLDFAST_TEST_DISCOVERY") == "" {
		t.Skip("HOLDFAST_TEST_DISCOVERY or HOLDFAST_BINARY is not set: make unit-modules HOLDFAST_TEST_DISCOVERY=1 runs this")
	}
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("PATH", dir)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var stdout bytes.Buffer
	stderr := &interrupter{text: "keys/empty-follower", cancel: cancel}
	err := run(ctx, []string{"-holdfast", binary, "-size", "100", "-keys", "200", "-runs", "1", "-duration", "10ms", "-json"}, &stdout, stderr)
	defer func() {
		if t.Failed() {
			t.Logf("%s%v", &stderr.progress, err)
		}
	}()
	if !errors.Is(err, errInterrupted) {
		t.Error("the run was not interrupted")
	}
	if !strings.Contains(stderr.progress.String(), "consul is not on PATH") {
		t.Error("the progress does not mention that Consul is missing")
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) > 0 {
		t.Errorf("the run left %v", left)
	}
	threads, _ := filepath.Glob("/proc/self/task/*/children")
	for _, file := range threads {
		if children, _ := os.ReadFile(file); len(children) > 0 {
			t.Errorf("processes still run: %s", children)
		}
	}

	var r report
	if err := json.Unmarshal(stdout.Bytes(), &r); err != nil {
		t.Fatal(err)
	}
	if want := len(workloads(r.Size)) - 1; len(r.Workloads) != want {
		t.Errorf("%d workloads ran, want %d", len(r.Workloads), want)
	}
	elections := 0 // a busy machine may cause some, and requests may fail during them
	for _, res := range r.Workloads {
		p := res.Problems[holdfastName]
		if elections += p.Elections; p.Wrong > 0 || elections == 0 && (p.Errors > 0 || len(res.Rows) < 2) {
			t.Errorf("%s has %d rows, and %s", res.Name, len(res.Rows), p)
		}
	}
}

func TestParse(t *testing.T) {
	o, err := parse([]string{"-workloads", "outage,idle, watch/large,-idle/empty"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, w := range o.workloads {
		names = append(names, w.name)
	}
	if diff := cmp.Diff([]string{"idle/catalog", "watch/large", "outage"}, names); diff != "" {
		t.Errorf("workloads (-want +got):\n%s", diff)
	}
	want := size{Nodes: 10000, Watchers: 2000, Large: 1000, Medium: 200, Sessions: 10000, Contenders: 200, PrefixKeys: 1000, Keys: 200000}
	if o.size != want {
		t.Errorf("the default size is %+v, want %+v", o.size, want)
	}
	for _, args := range [][]string{
		{"-size", "0"}, {"-size", "150"}, {"-runs", "0"}, {"-keys", "-1"}, {"-duration", "0s"}, {"-systems", "etcd"},
		{"-workloads", "dn"}, {"-workloads", "-dns"}, {"-workloads", ""}, {"extra"},
	} {
		if _, err := parse(args, io.Discard); err == nil {
			t.Errorf("%q: no error", args)
		}
	}
}
