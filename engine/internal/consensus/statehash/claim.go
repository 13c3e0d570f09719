// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package statehash

import (
	"fmt"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Yield quarantines a partition because its server is a member of another cluster.
func (c *Checker) Yield(to divergence.Claim) { c.impose(to.Quarantine()) }

// YieldsTo returns the ID of the cluster whose claim has quarantined the partition, or the empty string.
func (c *Checker) YieldsTo() string {
	if q := c.quarantined.Load(); q != nil && q.Claim != nil {
		return q.Claim.ClusterID
	}
	return ""
}

// RecordRejoin durably quarantines a halted partition with a claim that PendingRejoin returns. A release that does not know the
// claim keeps the quarantine, so no write can follow the decision.
func (c *Checker) RecordRejoin(to divergence.Claim) error {
	to.Rejoin = true
	return c.record(to.Quarantine())
}

// PendingRejoin returns the claim that RecordRejoin has written for the partition in dir, which is not running, or nil.
func PendingRejoin(dir string) *divergence.Claim {
	data, err := vfs.OS{}.ReadFile(filepath.Join(dir, quarantineFile))
	if err != nil { // LoadQuarantine reports an unreadable file
		return nil
	}
	q, err := divergence.ParseQuarantine(data)
	if err != nil || q.Claim == nil || !q.Claim.Rejoin {
		return nil
	}
	return q.Claim
}

func (c *Checker) claimProblem(claim *divergence.Claim) api.Problem {
	log := c.r.Log()
	why := fmt.Sprintf("it is a member of the cluster with the ID %s, whose leader is %s at %s", claim.ClusterID, claim.Leader, claim.Address)
	if claim.Obstacle != "" {
		why += ", and does not rejoin automatically because " + claim.Obstacle
	}
	return api.Problem{
		Kind: string(health.Quarantined),
		What: fmt.Sprintf("this server stopped serving partition %s because it has bootstrapped a second cluster", c.r.Name()),
		Why:  why,
		Next: fmt.Sprintf("To rejoin that cluster, stop the engine, move the contents of %s elsewhere, add %s to retry_join, and start it. "+
			"The snapshot %s in those files has what was written here. To keep this cluster instead, stop the other one, delete %s, and restart the engine",
			log.StorePath, claim.Address, quarantineArchive, filepath.Join(log.Dir, quarantineFile)),
		Failing: true,
	}
}
