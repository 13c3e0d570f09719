// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// upgradePrefix is the prefix of the line that describes a pending change of a node's binary.
const upgradePrefix = "program: "

// Upgrade describes the pending upgrade of a node to the binary with the given SHA-256 sum. It returns the empty string
// if the agent already runs that binary or sum is empty. Agents of version 0.1.0 do not report their checksum.
func Upgrade(st agentapi.Status, sum string) string {
	if sum == "" || st.Agent.SHA256 == sum {
		return ""
	}
	return fmt.Sprintf(upgradePrefix+"%s → another build (sha256 %.12s)", cmp.Or(st.Agent.Version, "unknown"), sum)
}

// IsUpgrade reports whether Upgrade produced the line.
func IsUpgrade(line string) bool { return strings.HasPrefix(line, upgradePrefix) }

// upgradeNotice returns the warning about operations that install another binary, which may be newer or older.
func upgradeNotice(want spec.Cluster, upgrades Operations) *problem.Error {
	if len(upgrades) == 0 {
		return nil
	}
	steps := `
    1. all agents get the new binary; engines keep serving
    2. engines restart with it one at a time, the leader last, each only while the others serve. An engine that does not become healthy is rolled back to its previous binary, and the apply stops`
	next := "To roll back before step 3, set binary to the previous version and apply. To skip step 3 for now, set rollout = { keep_level = true }."
	if want.KeepLevel {
		next = "Because rollout.keep_level is set, the data stays readable by the previous version. To roll back, set binary to the previous version and apply."
	} else {
		steps += "\n    3. new formats are allowed: from then on the previous version cannot open the data"
	}
	return &problem.Error{Field: "binary", What: "This change upgrades or downgrades engines", Why: "The binary on " + strings.Join(upgrades.Nodes(), ", ") + " differs from the configured one:" + steps, Next: next}
}
