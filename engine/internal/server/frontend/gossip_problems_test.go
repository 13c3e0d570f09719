// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// TestBlockedPortProblems fails if another node is named outside the subjects, which need a permission.
func TestBlockedPortProblems(t *testing.T) {
	found := blockedPortProblems("a", []gossip.Seed{{Name: "a", Address: "10.0.0.1:8300"}, {Name: "web-1", Address: "10.0.1.1:8301"}, {Name: "web-2", Address: "10.0.1.2:8301"}})
	if len(found) != 2 {
		t.Fatalf("got %v, want one problem for the node and one for the others", found)
	}
	if own := found[0]; !strings.HasPrefix(own.Next, "Open port 8300 of") {
		t.Errorf("about the node itself: %v", own)
	}
	if others := found[1]; !strings.HasPrefix(others.Next, "Open port 8301 of") || others.Why != "web-1 at 10.0.1.1:8301; web-2 at 10.0.1.2:8301" {
		t.Errorf("about the others: %v", others)
	}
	if public := health.Public(found)[1].String(); strings.Contains(public, "web") || strings.Contains(public, "10.0.1.") {
		t.Errorf("without a token: %s", public)
	}
}
