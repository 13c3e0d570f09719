// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnssource

import (
	"context"
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A dnsService is one version of a service, as one set of permissions sees it. It is immutable.
type dnsService struct {
	*dnsserver.Service

	instances sorted.Derived[*dnsserver.Instance]
	// On a server, rows are the source of instances, and rowBytes is the size of their JSON.
	rows     lists.List[*kv.Instance]
	rowBytes int
}

func newDNSService(instances sorted.Derived[*dnsserver.Instance]) dnsService {
	return dnsService{Service: dnsserver.ServiceOf(instances.Values()), instances: instances}
}

// dnsInstanceBytes estimates the memory of an instance in a dnsService, besides what grows with its JSON.
const dnsInstanceBytes = 700

// errNoService is returned for an unknown service so that the result is not cached. Any client could otherwise fill the
// cache with invented names.
var errNoService = errors.New("the service has no instances")

// visibleService returns the instances of a service that a view may see. It builds them once per change of the service.
func visibleService(ctx context.Context, cache *memo.Cache, view acl.ReadableCatalog, name string) (*dnsserver.Service, error) {
	sight := lists.SightOf(view.ID)
	key := memo.Key(name, sight.Nodes, sight.Services)
	version := view.All.Index(kv.Query{Kind: kv.QueryService, Key: name})
	s, err := memo.Get(ctx, cache, key, version, func(ctx context.Context, previous dnsService) (dnsService, int, error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		rows, err := previous.rows.At(view.All, kv.Selection{Kind: kv.QueryService, Service: name}, work.Spend, lists.Rows)
		if err != nil {
			return dnsService{}, 0, err
		}
		if rows.Len() == 0 {
			return dnsService{}, 0, errNoService
		}
		return previous.next(work, sight, rows)
	})
	if errors.Is(err, errNoService) {
		return dnsserver.ServiceOf(nil), nil
	}
	return s.Service, err
}

// next returns the version that consists of the visible rows, and its size in bytes. It decodes only those that differ from s.
func (s dnsService) next(work *cpugate.Work, sight lists.Sight, rows lists.List[*kv.Instance]) (dnsService, int, error) {
	instances, err := sorted.Derive(s.instances, rows.Map, func(one *kv.Instance) (*dnsserver.Instance, error) {
		if !sight.Sees(lists.NamesOf(one)) {
			return nil, nil
		}
		return decodeForDNS(work, one)
	})
	next := newDNSService(instances)
	next.rows = rows
	next.rowBytes = s.rowBytes + sorted.Growth(s.rows.Map, rows.Map, lists.JSONBytes)
	return next, dnsInstanceBytes*rows.Len() + next.rowBytes, err // the rows outlive their removal from the catalog
}

func decodeForDNS(work *cpugate.Work, rows *kv.Instance) (*dnsserver.Instance, error) {
	if err := work.Spend(lists.JSONBytes(rows)); err != nil {
		return nil, err
	}
	return dnsserver.NewInstance(rows), nil
}
