// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

func TestRulesCacheIsBoundedByBytes(t *testing.T) {
	const fit = maxCachedRules / (aclrules.MaxRules + entryBytes)
	var c rulesCache[int]
	for i := range 3 * fit {
		for version := 1; version <= 2; version++ {
			c.put(fmt.Sprint(i), version, aclrules.MaxRules)
			if got, want := c.get(fmt.Sprint(i)), min(i+1, fit); got != version || len(c.entries) != want {
				t.Fatalf("policy %d: got version %d and %d entries, want %d and %d", i, got, len(c.entries), version, want)
			}
		}
	}
}
