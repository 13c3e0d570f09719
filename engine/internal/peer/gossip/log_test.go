// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"bytes"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// Serf's repeated messages about misconfiguration become one actionable warning each.
func TestLogTranslation(t *testing.T) {
	var out bytes.Buffer
	w := &translator{log: hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: &out})}
	for range 3 {
		for _, line := range []string{
			"[ERR] memberlist: Decrypt packet failed: No installed keys could decrypt the message from=127.0.0.1:4",
			"[WARN] serf: Name conflict for 'b' both 127.0.0.2:8300 and 127.0.0.3:8300 are claiming",
			"[ERR] memberlist: Conflicting address for b. Mine: 127.0.0.1:1 Theirs: 127.0.0.2:1 Old state: 0",
			"[DEBUG] memberlist: Stream connection from=127.0.0.1:5",
		} {
			if _, err := w.Write([]byte(line + "\n")); err != nil {
				t.Fatal(err)
			}
		}
	}
	got := out.String()
	if n := strings.Count(got, "\n"); n != 2 || !strings.Contains(got, "the same encrypt") || !strings.Contains(got, "two nodes have the name b:") {
		t.Errorf("%d lines:\n%s", n, got)
	}
}
