// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
)

func TestWhichTokensAreReportedAsEnding(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2026, 3, 14, 12, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		lifetime, left time.Duration
		want           string
	}{
		"a daily token is about to be rotated": {day, time.Minute, ""},
		"a daily token has expired":            {day, 0, "a token of this node has expired"},
		"a weekly token is new":                {7 * day, 6 * day, ""},
		"a weekly token ends":                  {7 * day, day, "a token of this node expires soon"},
	} {
		a := &Agent{cfg: Config{Tokens: acl.Config{AgentToken: "secret"}}}
		end := now.Add(tc.left)
		a.mu.validities = validities{"secret": {From: end.Add(-tc.lifetime), Until: end}}
		var got string
		if p := a.expiryProblemLocked(now); p != nil {
			got = p.What
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
