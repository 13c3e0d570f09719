// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// others are the other servers that the cluster is meant to have. They receive this server's hellos; only the raft
// configuration determines who votes.
type others struct {
	list atomic.Pointer[[]contract.Server]
}

func (o *others) set(servers []contract.Server) { o.list.Store(&servers) }

func (o *others) all() []contract.Server {
	if l := o.list.Load(); l != nil {
		return *l
	}
	return nil
}
