// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root

package redirect_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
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
