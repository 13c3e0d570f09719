// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// TestAuditSink checks that an audit sink gets audit lines at every level, and no others.
func TestAuditSink(t *testing.T) {
	dir := t.TempDir()
	text, err := Render(nil, []options.LogSink{
		{Name: "text", Type: "file", Channels: "audit"}, {Name: "json", Type: "file", Channels: "audit", Format: "json"}, {Name: "all", Type: "file"},
	}, dir)
	if err != nil {
		t.Fatal(err)
	}
	b := open(t, vfs.OS{}, 0, string(text))
	b.log.SetLevel(hclog.Error)
	b.log.Named("http").Named("audit").Info("denied")
	b.log.Error("failed")
	b.close()
	for name, want := range map[string][2]bool{"text": {true, false}, "json": {true, false}, "all": {false, true}} {
		log := content(t, b.fs, dir+"/holdfast-"+name+".log")
		if got := [2]bool{strings.Contains(log, "denied"), strings.Contains(log, "failed")}; got != want {
			t.Errorf("sink %s has %q", name, log)
		}
	}
}

func TestValuesHaveNoSecrets(t *testing.T) {
	c, err := Parse([]byte(`sinks: {file-groups: {}, stderr: {}, http-servers: {lake: {address: "https://u:secret@h/secret?secret", headers: {Key: secret}}}}`), "/d")
	if err != nil {
		t.Fatal(err)
	}
	values := c.Values()
	if diff := cmp.Diff("https://h", values["log_sinks.lake.address"]); diff != "" {
		t.Error(diff)
	}
	for attribute, value := range values {
		if strings.Contains(value, "secret") {
			t.Errorf("%s = %s", attribute, value)
		}
	}
}
