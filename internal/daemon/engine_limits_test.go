// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/memlimit"
)

func TestMemoryOf(t *testing.T) {
	for name, tc := range map[string]struct {
		host, configured string
		source           memlimit.Source
		detected, want   int64
	}{
		"own machine":    {"10.0.0.1", "", memlimit.Machine, 6 << 30, 6 << 30},
		"shared machine": {"127.0.1.1", "", memlimit.Machine, 6 << 30, 2 << 30},
		"small machine":  {"127.0.1.1", "", memlimit.Machine, 1 << 30, 512 << 20},
		"cgroup":         {"127.0.1.1", "", memlimit.Cgroup, 6 << 30, 6 << 30},
		"configured":     {"127.0.1.1", "8GiB", memlimit.Machine, 6 << 30, 8 << 30},
	} {
		spec := &agentapi.Spec{Servers: []agentapi.Server{{Address: tc.host + ":1"}, {Address: tc.host + ":2"}, {Address: tc.host + ":3"}}}
		spec.Limits.Memory = tc.configured
		if got := memoryOf(spec, memlimit.Limit{Bytes: tc.detected, Source: tc.source}); got.Bytes != tc.want {
			t.Errorf("%s: got %v, want %d", name, got, tc.want)
		}
	}
}

func TestLimitsOf(t *testing.T) {
	block := options.Limits{DataQuota: "1MiB", HTTPMaxConns: 20, HTTPMaxConnsPerClient: 10, HTTPBodyTimeout: "5s",
		RequestLimits: options.RequestLimits{ReadRate: 1, WriteRate: 2, ClientReadRate: 3, ClientWriteRate: 4}}
	for _, mode := range []string{"", options.PermissiveMode, options.EnforcingMode} {
		block.RequestLimits.Mode = mode
		want := node.Limits{Memory: 1 << 30, DataQuota: 1 << 20, MaxConns: 20, MaxConnsPerClient: 10, BodyTimeout: 5 * time.Second, Permissive: mode == options.PermissiveMode}
		if mode != "" {
			want.Read, want.Write = node.Rate{Total: 1, PerClient: 3}, node.Rate{Total: 2, PerClient: 4}
		}
		if got := limitsOf(block, 1<<30); got != want {
			t.Errorf("mode %q: got %+v, want %+v", mode, got, want)
		}
	}
}

func TestSoftLimit(t *testing.T) {
	for _, tc := range []struct{ memory, live, want int64 }{
		{256, 10, 160}, {512, 128, 320}, {10240, 4000, 9216}, {512, 400, 464},
		{4096, 3840, 4032},    // a restore at the default quota
		{16384, 16128, 16320}, // the same on a large server
		{4096, 4000, 4128},    // garbage always has some space
		{512, 600, 688},       // limits.memory is lower than the data
	} {
		if got := softLimit(tc.memory<<20, tc.live<<20); got != tc.want<<20 {
			t.Errorf("%d MiB with %d MiB live: got %d MiB, want %d", tc.memory, tc.live, got>>20, tc.want)
		}
	}
}
