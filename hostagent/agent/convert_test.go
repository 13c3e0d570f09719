// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent_test

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// TestConvertLog checks that changing the backend in the spec has no effect until a conversion is requested, and that
// the request does not remain in engine.json.
func TestConvertLog(t *testing.T) {
	n := newNode(t)
	n.start()
	backend := func(st agentapi.Status) string {
		if st.Engine.Stores == nil || len(st.Engine.Stores.Stores) == 0 {
			return ""
		}
		return st.Engine.Stores.Stores[0].EffectiveBackend
	}
	if _, err := n.client.PutSpec(t.Context(), n.spec, nil); err != nil {
		t.Fatal(err)
	}
	n.until("it runs", func(st agentapi.Status) bool { return backend(st) == "wal" })
	n.spec.RaftLogStore.Backend = "boltdb"
	if _, err := n.client.PutSpec(t.Context(), n.spec, nil); err != nil {
		t.Fatal(err)
	}
	st, err := n.client.Restart(t.Context())
	if err != nil || backend(st) != "wal" || len(st.Engine.RestartRequired) > 0 {
		t.Fatalf("after a restart it is kept in %q, restarts %v, %v", backend(st), st.Engine.RestartRequired, err)
	}
	st, err = n.client.ConvertLog(t.Context())
	if err != nil || backend(st) != "boltdb" || len(st.Engine.RestartRequired) > 0 {
		t.Fatalf("it is kept in %q, restarts %v, %v", backend(st), st.Engine.RestartRequired, err)
	}
	if text := n.records()["engine.json"]; strings.Contains(text, "convert_log") || !strings.Contains(text, "boltdb") {
		t.Errorf("the next engine starts with %s", text)
	}
}
