// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package takeover

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
)

// The record outlasts every attempt that has not removed the redirect. A program that fails stands in for nft.
func TestFollow(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	follow := func(agent options.ConsulAgent, failure string, recorded bool) {
		t.Helper()
		err := Follow(t.Context(), dir, dir, agent)
		if (err != nil) != (failure != "") || err != nil && !strings.Contains(err.Error(), failure) {
			t.Errorf("got %v, want %q", err, failure)
		}
		if _, err := os.Stat(filepath.Join(dir, nodedir.RedirectFile)); (err == nil) != recorded {
			t.Errorf("the record exists: %t", err == nil)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	none, agent := options.ConsulAgent{}, options.ConsulAgent{DataDir: "/opt/consul", HTTPAddress: l.Addr().String()}
	write("nft", "#!/bin/sh\necho it was called; exit 1\n")

	follow(none, "", false)
	follow(options.ConsulAgent{DataDir: "/opt/consul"}, "", false)
	follow(agent, "", true)
	agent.TokenFile = "/etc/token"
	follow(agent, "", true)
	follow(none, "it was called", true)

	write(redirect.NodeFile, `{"Move": {"phase": "finalized"}, "Owner": "holdfast"}`)
	follow(none, "its data is stale", true)
	_ = l.Close()
	follow(none, "it was called", true)

	t.Setenv("PATH", t.TempDir())
	follow(none, "", false)
}
