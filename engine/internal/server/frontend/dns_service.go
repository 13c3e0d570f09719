// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A dnsService is one version of a service, as one set of permissions sees it. It is immutable.
type dnsService struct {
	*dnsserver.Service

	rows      []kv.Instance
	instances []*dnsserver.Instance // one for each of rows
}

// dnsInstanceBytes estimates the memory of an instance in a dnsService, besides what grows with its JSON.
const dnsInstanceBytes = 700

// errNoService is returned for an unknown service so that the result is not cached. Any client could otherwise fill the
// cache with invented names.
var errNoService = errors.New("the service has no instances")

// visibleService returns the instances of a service that a view may see. It builds them once per change of the service.
func visibleService(ctx context.Context, cache *memo.Cache, view acl.View, name string) (*dnsserver.Service, error) {
	key := memo.Key(name, view.ID.Fingerprint(acl.Node), view.ID.Fingerprint(acl.Service))
	version := memo.CatalogVersion(view.All, kv.Query{Kind: kv.QueryService, Key: name})
	s, err := memo.Get(ctx, cache, key, version, func(previous dnsService) (dnsService, int, error) {
		rows := view.All.Instances(name, nil, nil)
		if len(rows) == 0 {
			return dnsService{}, 0, errNoService
		}
		work := cache.Work(ctx)
		defer work.Done()
		return previous.next(work, view.ID, rows)
	})
	if errors.Is(err, errNoService) {
		return dnsserver.ServiceOf(nil), nil
	}
	return s.Service, err
}

// next returns the version that consists of the rows that id may see, and its size in bytes. It decodes only those that
// differ from s.
func (s dnsService) next(work *memo.Work, id *acl.Identity, rows []kv.Instance) (next dnsService, size int, _ error) {
	at := 0
	for i := range rows {
		row := &rows[i]
		if !id.May(acl.Service, row.Service.Name(), acl.Read) || !id.May(acl.Node, row.Node.Name(), acl.Read) {
			continue
		}
		bytes := len(row.Node.JSON()) + len(row.Service.JSON())
		for _, check := range row.Checks {
			bytes += len(check.JSON())
		}
		size += dnsInstanceBytes + bytes // the rows outlive their removal from the catalog
		for at < len(s.rows) && s.rows[at].Key < row.Key {
			at++
		}
		next.rows = append(next.rows, *row)
		if at < len(s.rows) && s.rows[at].Same(row) {
			next.instances = append(next.instances, s.instances[at])
			continue
		}
		if err := work.Spend(bytes); err != nil {
			return dnsService{}, 0, err
		}
		next.instances = append(next.instances, dnsserver.NewInstance(new(row.Entry())))
	}
	next.Service = dnsserver.ServiceOf(next.instances)
	return next, size, nil
}
