// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

// localityProblem names a place whose loss would stop the cluster, where the voters are in several: nil where there is none, or
// not all of them say where they are.
func localityProblem(servers []contract.Member) *api.Problem {
	voters, places := 0, map[string]int{}
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		if voters++; s.Locality == "" {
			return nil
		}
		places[s.Locality]++
	}
	for place, there := range places {
		if len(places) > 1 && 2*(voters-there) <= voters {
			return &api.Problem{
				What: "the loss of one place would stop the cluster", Why: fmt.Sprintf("%d of %d voters are in %s", there, voters, place),
				Next: "Spread them over three places or more, so that none has half of them",
			}
		}
	}
	return nil
}
