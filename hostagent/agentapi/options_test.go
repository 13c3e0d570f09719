// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestOptionChanges(t *testing.T) {
	spec := func(text string) *Spec {
		var s Spec
		if err := json.Unmarshal([]byte("{"+text+"}"), &s.Options); err != nil {
			t.Fatal(err)
		}
		return s.WithDefaults()
	}
	if diff := cmp.Diff(spec(""), spec(`"datacenter": "dc1", "verify_incoming": true, "performance": {"raft_multiplier": 1}, "log_sinks": []`)); diff != "" {
		t.Error("declaring defaults changes the spec:", diff)
	}
	to := spec(`"performance": {"http_fast_path": false}, "log_sinks": [{"name": "audit", "type": "file"}]`)
	to.DefaultLocality = "zone=a"
	want := []Change{{Attribute: "log_sinks.audit.type", To: "file"}, {Attribute: "performance.http_fast_path", From: "true", To: "false", Restart: true}}
	if diff := cmp.Diff(want, Diff(spec(""), to)); diff != "" {
		t.Error(diff)
	}
}
