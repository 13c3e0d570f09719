// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
)

// Verified filters out the members that falsely claim to be servers, because any node can announce any name, address
// and role in gossip. It calls verify, concurrently, for each live server that is not in current, and omits those that
// fail.
func Verified(current []contract.Server, members []gossip.Member, verify func(node, address string) error) []gossip.Member {
	refused := make([]bool, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		if isLiveServer(m) && !slices.ContainsFunc(current, func(s contract.Server) bool { return s.Name == m.Name && s.Address == m.Address }) {
			wg.Go(func() { refused[i] = verify(m.Name, m.Address) != nil })
		}
	}
	wg.Wait()
	var verified []gossip.Member
	for i, m := range members {
		if !refused[i] {
			verified = append(verified, m)
		}
	}
	return verified
}

func isLiveServer(m gossip.Member) bool {
	return m.Tags["role"] == "consul" && m.Status == gossip.Alive
}
