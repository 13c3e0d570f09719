// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// localityProblem reports a locality whose loss would stop the cluster. It returns nil unless the voters span several
// localities and all report theirs.
func localityProblem(servers []contract.Member) *api.Problem {
	voters, localities := 0, map[string]int{}
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		if voters++; s.Locality == "" {
			return nil
		}
		localities[s.Locality]++
	}
	for locality, count := range localities {
		if len(localities) > 1 && 2*(voters-count) <= voters {
			return &api.Problem{
				What: "the loss of one locality would stop the cluster", Why: fmt.Sprintf("%d of %d voters are in %s", count, voters, locality),
				Next: "Spread them over three or more localities, so that none has half of them",
			}
		}
	}
	return nil
}
