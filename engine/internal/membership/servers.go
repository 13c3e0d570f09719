// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

// others are the servers beside this one that the cluster is to have, by its newest list. They are whom a server
// asks; who votes is in raft's configuration alone.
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
