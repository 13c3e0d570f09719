// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/freeform"
)

// Changes formats attribute changes, one per line.
func Changes(all []agentapi.Change) []string {
	lines := []string{}
	for _, c := range all {
		if c.Attribute == "node_meta."+platform.ClaimKey {
			lines = append(lines, "this resource claims it for its pool")
			continue
		}
		c.From = freeform.Mask(c.Attribute, c.From)
		c.To = freeform.Mask(c.Attribute, c.To)
		if c.From == agentapi.Hidden && c.To == agentapi.Hidden {
			lines = append(lines, c.Attribute+" differs")
			continue
		}
		from := shown(c.From)
		if c.Source != "" {
			from += " (from " + c.Source + ")"
		}
		lines = append(lines, c.Attribute+": "+from+" → "+shown(c.To))
	}
	return lines
}

// shown formats a value for a single line. A long or multi-line value, such as a file's content, is replaced by its
// size and digest.
func shown(v string) string {
	const room = 80
	switch {
	case v == "":
		return "(nothing)"
	case len(v) > room || strings.ContainsAny(v, "\r\n"):
		return fmt.Sprintf("(%d bytes, sha256 %.6x…)", len(v), sha256.Sum256([]byte(v)))
	}
	return v
}
