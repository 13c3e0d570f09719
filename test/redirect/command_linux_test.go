// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root

package redirect_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// TestCommand prepares a machine with a real node, which has no server, and returns it.
func TestCommand(t *testing.T) {
	if !enter(t) {
		return
	}
	dir := t.TempDir()
	config := filepath.Join(dir, "node.hcl")
	must(t, os.WriteFile(config, fmt.Appendf(nil, `node_name = "n" data_dir = %q retry_join = ["127.0.0.9"] ports { http = 18500 }
		consul_agent { data_dir = %q http_address = "127.0.0.1:8500" }`, filepath.Join(dir, "node"), dir), 0o600))
	holdfast := func(ctx context.Context, out io.Writer, line string) int {
		env := cli.Env{Stdout: out, Stderr: out, Getenv: func(string) string { return "" }, Version: "test"}
		return cli.Run(ctx, append(strings.Fields(line), "-config-file", config), env)
	}
	expect := func(line string, code int, text string, redirected bool) {
		t.Helper()
		var out bytes.Buffer
		if got := holdfast(t.Context(), &out, line); got != code || !strings.Contains(out.String(), text) {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", line, got, code, text, &out)
		}
		if rules := run(t, "nft list ruleset"); (rules != "") != redirected {
			t.Errorf("%s: the rules are %q", line, rules)
		}
	}
	serve(t, "agent", "127.0.0.1:8500")
	expect("redirect -timeout 100ms", 1, "nothing listens on 127.0.0.1:18500", false)

	ctx, stop := context.WithCancel(t.Context())
	var node sync.WaitGroup
	defer node.Wait()
	defer stop()
	node.Go(func() { holdfast(ctx, io.Discard, "engine -server=false") })
	expect("redirect", 0, "turns on connection tracking", true)
	var again bytes.Buffer
	holdfast(t.Context(), &again, "redirect")
	if strings.Contains(again.String(), "tracking") {
		t.Errorf("connections are tracked already, but:\n%s", &again)
	}
	expect("redirect -json", 0, `"node": "127.0.0.1:18500"`, true)
	reaches(t, nil, "127.0.0.1:8500/v1/kv/k", "agent")
	expect("redirect -undo", 0, "is not redirected", false)
	expect(`redirect -timeout 2s -hcl consul_agent{http_address="127.0.0.1:8400"}`, 1, "it runs with consul_agent.http_address", false)
	expect("redirect", 0, "goes to the node", true)

	stop()
	node.Wait()
	reaches(t, nil, "127.0.0.1:8500", "nobody")
	must(t, os.WriteFile(filepath.Join(dir, "node", redirect.NodeFile), []byte(`{"Move": {"phase": "switched"}, "Owner": "holdfast"}`), 0o600))
	expect("redirect -undo", 1, "Holdfast serves this machine", true)
	expect("redirect -undo -allow-stale", 0, "is not redirected", false)
}

// A node whose move is finalized opens the agent's ports when it is told to, and not merely because they are free.
func TestRetirement(t *testing.T) {
	binary := terraform.Built(t)
	if !enter(t) {
		return
	}
	dir := t.TempDir()
	config := filepath.Join(dir, "node.hcl")
	must(t, os.WriteFile(config, fmt.Appendf(nil, `node_name = "n" data_dir = %q retry_join = ["127.0.0.9"] ports { http = 18500 dns = 18600 }
		consul_agent { data_dir = %q http_address = "127.0.0.1:8500" dns_address = "127.0.0.1:8600" }`, dir, t.TempDir()), 0o600))
	holdfast := func(ctx context.Context, line string) string {
		var out bytes.Buffer
		env := cli.Env{Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }, Version: "test"}
		code := cli.Run(ctx, append(strings.Fields(line), "-config-file", config), env)
		return fmt.Sprintf("%s exit %d", &out, code)
	}
	expect := func(line string, want ...string) {
		t.Helper()
		got := holdfast(t.Context(), line)
		for _, text := range want {
			if !strings.Contains(got, text) {
				t.Fatalf("%s: want %q:\n%s", line, text, got)
			}
		}
	}
	type record struct {
		Version int
		Move    migrateproto.Move
		Owner   migrateproto.Cluster
	}
	file := statefile.File[record]{Name: redirect.NodeFile, Encoding: statefile.Checked, Version: 1, VersionOf: func(r *record) *int { return &r.Version }}
	must(t, file.Save(dir, record{Move: migrateproto.Move{Phase: migrateproto.Finalized, Revision: 1}, Owner: migrateproto.Holdfast}))

	ctx := t.Context()
	node, err := harness.Start(harness.Holdfast{binary}.Engine("-server=false", "-config-file", config), harness.Options{Log: filepath.Join(t.TempDir(), "node.log")})
	must(t, err)
	defer node.Kill()
	expect("redirect", "exit 0")
	agent, err := net.Listen("tcp", "127.0.0.1:8500")
	must(t, err)
	expect("redirect -undo", "still runs", "exit 1")
	must(t, agent.Close())

	const status = agentURL + "_status/stores"
	lasting := newClient(nil)
	if got, err := send(ctx, lasting, http.MethodPut, agentURL+"v1/agent/leave"); !strings.Contains(got, "Consul agent") {
		t.Errorf("consul leave without an agent: %q, %v", got, err)
	}
	polling, stopPolling := context.WithCancel(ctx)
	var poller sync.WaitGroup
	defer poller.Wait()
	defer stopPolling()
	poller.Go(func() {
		fresh := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		for retry.Sleep(polling, 10*time.Millisecond) {
			if _, err := send(ctx, fresh, http.MethodGet, status); err != nil {
				t.Errorf("a new connection failed: %v", err)
			}
			if _, err := dns.Exchange(new(dns.Msg).SetQuestion("7f000001.addr.dc1.consul.", dns.TypeA), "127.0.0.1:8600"); err != nil {
				t.Errorf("a DNS query failed: %v", err)
			}
		}
	})
	expect("redirect -undo", "serves DNS at 127.0.0.1:8600 itself", "earlier connection", "exit 0")
	if _, err := send(ctx, lasting, http.MethodPut, status); err != nil {
		t.Errorf("the earlier connection failed: %v", err)
	}
	lasting.CloseIdleConnections()
	wait.Within(t, patience, "the table to be removed", func() bool {
		expect("redirect -undo", "exit 0")
		return run(t, "nft list ruleset") == ""
	})
	expect("redirect", "itself", "exit 0")
	if rules := run(t, "nft list ruleset"); rules != "" {
		t.Errorf("the unit's command has restored the redirect:\n%s", rules)
	}
}
