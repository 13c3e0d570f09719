// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// The Guard authorizes a command by the entries that it changes. Consul authorizes some requests by the names in their
// bodies, which a command does not keep. With acl.Mode.Exact, those requests must pass both checks.

// MayRequestTxn checks the names in the catalog operations of a transaction. ops are the encoded forms of written.
func (g *Guard) MayRequestTxn(ctx context.Context, written []request.TxnOp, ops []kv.TxnOp) error {
	id, err := g.SettledIdentity(ctx, contract.Default)
	if err != nil || !id.Mode().Exact {
		return err
	}
	var refused Denials
	for i := range written {
		if o := &written[i]; o.KV == nil && ops[i].Verb.Writes() {
			if err := mayWriteNamed(id, o); err != nil {
				refused = append(refused, kv.TxnError{Op: i, What: err.Error()})
			}
		}
	}
	if refused != nil {
		return refused
	}
	return nil
}

func mayWriteNamed(id *acl.Identity, o *request.TxnOp) error {
	service, field := "", "Service.Service"
	switch {
	case o.Node != nil:
		return id.Check(acl.Node, o.Node.Node.Node.Node, acl.Write)
	case o.Service != nil:
		service = o.Service.Service.Service
	case o.Check.Check.ServiceID == "":
		return id.Check(acl.Node, o.Check.Check.Node, acl.Write)
	default:
		service, field = o.Check.Check.ServiceName, "Check.ServiceName"
	}
	err := id.Check(acl.Service, service, acl.Write)
	if err != nil && service == "" {
		return fmt.Errorf("%w (set %s to the name of the service)", err, field)
	}
	return err
}

// MayRequestDeregistration requires write on the node as the request spells it, or else on the service that owns the entry.
func (g *Guard) MayRequestDeregistration(ctx context.Context, partition string, d *api.CatalogDeregistration) error {
	id, err := g.SettledIdentity(ctx, contract.Default)
	if err != nil || !id.Mode().Exact || id.May(acl.Node, d.Node, acl.Write) {
		return err
	}
	state, err := g.newest(ctx, partition)
	if err != nil {
		return err
	}
	service, missing := "", ""
	if d.ServiceID != "" {
		s, ok := state.ServiceOf(d.Node, d.ServiceID)
		if service = s.Service; !ok {
			missing = fmt.Sprintf("Unknown service ID '%s'", d.ServiceID)
		}
	} else if d.CheckID != "" {
		c, ok := state.CheckOf(d.Node, d.CheckID)
		if service = c.ServiceName; !ok {
			missing = fmt.Sprintf("Unknown check ID '%s'", d.CheckID)
		}
	}
	switch {
	case missing != "" && relay.Retried(ctx): // the first attempt may have deleted it
		return nil
	case missing != "":
		return request.Failed(missing)
	case service == "":
		return id.Denied(acl.Node, d.Node, acl.Write)
	}
	return id.Check(acl.Service, service, acl.Write)
}
