// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"encoding/json"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

const (
	consul   = migrateproto.Consul
	holdfast = migrateproto.Holdfast

	preparing = migrateproto.Preparing
	switching = migrateproto.Switching
	switched  = migrateproto.Switched
	returning = migrateproto.Returning
	finalized = migrateproto.Finalized
)

func TestRoute(t *testing.T) {
	// The columns are read, write, renewal, agentRead, agentWrite and heartbeat.
	for name, c := range map[string]struct {
		situation
		want [kinds]destination
	}{
		"no move":              {situation{owner: consul}, [...]destination{toAgent, toAgent, toAgent, toAgent, toAgent, toAgent}},
		"preparing":            {situation{phase: preparing, owner: consul}, [...]destination{toAgent, toAgent, toAgent, toAgent, toAgent, toAgent}},
		"switching":            {situation{phase: switching, owner: consul, pausing: true}, [...]destination{toAgent, held, held, toAgent, held, toAgent}},
		"interrupted switch":   {situation{phase: switching, owner: consul}, [...]destination{toAgent, toAgent, toAgent, toAgent, toAgent, toAgent}},
		"missed switch":        {situation{phase: preparing, owner: consul, missed: true}, [...]destination{refused, toAgent, toAgent, refused, toAgent, toAgent}},
		"before the takeover":  {situation{phase: switched, owner: consul}, [...]destination{toNode, toNode, toNode, toNode, held, held}},
		"switched":             {situation{phase: switched, owner: holdfast}, [...]destination{toNode, toNode, toNode, toNode, toNode, toNode}},
		"switched and cut off": {situation{phase: switched, owner: holdfast, missed: true}, [...]destination{toNode, toNode, toNode, toNode, toNode, toNode}},
		"returning":            {situation{phase: returning, owner: holdfast}, [...]destination{toNode, held, toNode, toNode, held, toNode}},
		"before the return":    {situation{phase: preparing, owner: holdfast}, [...]destination{toAgent, held, held, toNode, held, held}},
		"failed return":        {situation{phase: preparing, owner: holdfast, returnFailed: true}, [...]destination{toAgent, toAgent, toAgent, toNode, held, toNode}},
		"finalized, late":      {situation{phase: finalized, owner: consul}, [...]destination{toNode, toNode, toNode, toNode, held, held}},
		"finalized":            {situation{phase: finalized, owner: holdfast}, [...]destination{toNode, toNode, toNode, toNode, toNode, toNode}},
	} {
		var got [kinds]destination
		for k := range kinds {
			got[k] = c.route(k)
		}
		if got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestClassify(t *testing.T) {
	for _, c := range []struct {
		method, path, body string
		want               kind
	}{
		{"GET", "/v1/kv/a", "", read},
		{"HEAD", "/ui/", "", read},
		{"GET", "/v1/agent/services", "", agentRead},
		{"DELETE", "/v1/kv/a", "", write},
		{"PUT", "/v1/kv/a", `[{"KV":{"Verb":"get"}}]`, write},
		{"PUT", "/v1/agent/check/pass/a", "", heartbeat},
		{"PUT", "/v1/agent/check/update/a", "", heartbeat},
		{"PUT", "/v1/agent/check/deregister/a", "", agentWrite},
		{"PUT", "/v1/session/renew/a", "", renewal},
		{"PUT", "/v1/session/create", "", write},
		{"PUT", "/v1/txn", `[{"KV":{"Verb":"get-tree"},"Node":null},{"Check":{"verb":"get"}}]`, read},
		{"PUT", "/v1/txn", `[{"KV":{"Verb":"get"}},{"KV":{"Verb":"set"}}]`, write},
		{"PUT", "/v1/txn", `[{"KV":{"Verb":"unknown"}}]`, write},
		{"PUT", "/v1/txn", `[{"KV":`, write},
	} {
		if got := classify(c.method, c.path, []byte(c.body)); got != c.want {
			t.Errorf("%s %s %s: got %v, want %v", c.method, c.path, c.body, got, c.want)
		}
	}
}

func FuzzOnlyReads(f *testing.F) {
	f.Add([]byte(`{"KV":{"Verb":"get"}}`))
	f.Fuzz(func(t *testing.T, operation []byte) {
		if txn := `[` + string(operation) + `,{"KV":{"Verb":"set"}}]`; json.Valid(operation) && onlyReads([]byte(txn)) {
			t.Errorf("%s counts as a read", txn)
		}
	})
}
