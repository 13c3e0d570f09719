// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/explainhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnssource"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
)

// DNSNode describes this node to the sources of package dnssource.
func (f *Frontend) DNSNode() dnssource.Node {
	o := &f.opts
	return dnssource.Node{
		Name: o.Node, Datacenter: o.Datacenter, ACL: &o.Restrictions.ACL, DNS: &o.DNS, Cache: f.cache,
		Coordinates: func() proximity.Map {
			if pool := f.Gossip(); pool != nil {
				return pool.Coordinates()
			}
			return nil
		},
	}
}

// ExplainDNS implements explainhttp.Explainer.
func (f *Frontend) ExplainDNS(ctx context.Context, in explainhttp.Inquiry) (api.DNSExplanation, error) {
	explainer := f.explainer.Load()
	if explainer == nil {
		return api.DNSExplanation{}, fmt.Errorf("%w: it has not started DNS yet", contract.ErrNotReady)
	}
	out, err := explainer.Explain(ctx, dnsserver.Inquiry(in))
	if errors.Is(err, dnsserver.ErrQuestion) {
		return out, request.BadRequest("%v", err)
	}
	return out, err
}
