// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

func TestStatusFailsIfReplicasDiffer(t *testing.T) {
	for hash, want := range map[*api.StateHash]int{
		nil:                        command.ExitOK,
		{Matching: []string{"b"}}:  command.ExitOK,
		{Differing: []string{"b"}}: command.ExitFailed,
		{Diverged: []string{"b"}}:  command.ExitFailed,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(api.NodeStores{Node: "a", Stores: []api.Store{{Partitions: []api.Partition{{Name: "p2", Leader: "a", StateHash: hash}}}}})
		}))
		t.Cleanup(server.Close)
		for _, format := range []string{"-json=false", "-json"} {
			var stdout, stderr strings.Builder
			args := []string{"status", format, "-http-addr", server.URL, "-agent-socket", filepath.Join(t.TempDir(), "none")}
			code := Run(t.Context(), args, Env{Stdout: &stdout, Stderr: &stderr, Getenv: func(string) string { return "" }})
			if code != want || !strings.Contains(stdout.String(), "p2") {
				t.Errorf("%+v, %s: exit code %d, want %d\n%s%s", hash, format, code, want, &stdout, &stderr)
			}
		}
	}
}
