// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"regexp"
	"testing"
)

// An outcome describes the node, and not the finding.
func TestEveryKindHasAnOutcome(t *testing.T) {
	predicate := regexp.MustCompile(`^(can|[a-z]+s) .*[^.]$`)
	aboutFinding := regexp.MustCompile(`report|finding|no longer`)
	for _, kind := range Kinds() {
		if outcome := kind.Outcome(); !predicate.MatchString(outcome) || aboutFinding.MatchString(outcome) {
			t.Errorf("%s: %q does not say what has happened", kind, "node a "+outcome)
		}
	}
}
