// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/problem"
)

// upgradePart begins the line of what is pending where a node runs another program than it should.
const upgradePart = "program: "

// Upgrade is what is pending on a node whose agent is not the program with the SHA-256 sum; empty where nothing is, or
// the sum is not known. Agents of 0.1.0 do not tell theirs.
func Upgrade(st agentapi.Status, sum string) string {
	if sum == "" || st.Agent.SHA256 == sum {
		return ""
	}
	return fmt.Sprintf(upgradePart+"%s → another one (sha256 %.12s)", cmp.Or(st.Agent.Version, "unknown"), sum)
}

// IsUpgrade tells such a line from others that are pending.
func IsUpgrade(line string) bool { return strings.HasPrefix(line, upgradePart) }

// upgradeNotice returns the warning about operations that install another binary, which may be newer or older.
func upgradeNotice(want spec.Cluster, upgrades Operations) *problem.Error {
	if len(upgrades) == 0 {
		return nil
	}
	steps := `
    1. all agents get the new program; engines serve on
    2. one engine after the other restarts with it, the leader last, each only while the others serve. One that does not come up well gets its previous program again, and the apply ends there`
	next := "To go back before step 3, name the previous program in binary and apply. To leave out step 3 for now, set rollout = { keep_level = true }."
	if want.KeepLevel {
		next = "What the previous version cannot read is not written, since rollout.keep_level is set. To go back, name the previous program in binary and apply."
	} else {
		steps += "\n    3. new formats are allowed: from there on the previous version cannot open the data"
	}
	return &problem.Error{Field: "binary", What: "This change upgrades or downgrades engines", Why: "The binary on " + strings.Join(upgrades.Nodes(), ", ") + " differs from the configured one:" + steps, Next: next}
}
