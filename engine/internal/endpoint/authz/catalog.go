// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Catalog returns the caller's view of the catalog. The identity is resolved again after the read, during which a lagging
// server may have applied a revocation and later changes.
func (g *Guard) Catalog(ctx context.Context, partition string, c contract.Consistency) (acl.ReadableCatalog, contract.Meta, error) {
	id, err := g.SettledIdentity(ctx, c)
	if err != nil {
		return acl.ReadableCatalog{}, contract.Meta{}, err
	}
	all, m, err := g.backend.Catalog(ctx, partition, c)
	if err == nil {
		if id, err = g.Identity(ctx); err != nil {
			return acl.ReadableCatalog{}, contract.Meta{}, err
		}
	}
	return acl.ReadableCatalog{All: all, ID: id, Hidden: func() { MarkFiltered(ctx) }}, m, err
}

// SessionNode reports whether the node of a new session is registered, and returns its checks. As in Consul, that needs no
// permission on the node, so the checks must not be sent to the client.
func (g *Guard) SessionNode(ctx context.Context, partition, node string) (registered bool, checks []api.HealthCheck, err error) {
	all, err := g.newest(ctx, partition)
	if err != nil {
		return false, nil, err
	}
	_, registered = all.Node(node)
	return registered, all.ChecksOf(node), nil
}

// maxCatalogAttempts limits how often a write is authorized again because others have changed the same entries.
const maxCatalogAttempts = 100

// changeCatalog applies a catalog transaction. The required permissions depend on who owns the entries that it
// replaces, so it is applied only if those entries are unchanged since the check. Otherwise it is authorized again.
func (g *Guard) changeCatalog(ctx context.Context, id *acl.Identity, partition string, cmd kv.Command) (kv.Result, error) {
	ops, err := kv.TxnOps(cmd.Value)
	if err != nil {
		return kv.Result{}, err
	}
	skipHidden(id, ops)
	for range maxCatalogAttempts {
		state, err := g.newest(ctx, partition)
		if err == nil {
			err = mayDoAll(id, state, ops)
		}
		if err == nil {
			err = g.mayWriteAsNode(ctx, state, ops)
		}
		if err == nil && g.strictRegistration(ctx) {
			err = refuseUnownedIn(state, ops)
		}
		if err != nil {
			return kv.Result{}, err
		}
		permitted := keepForeignNodes(id, state, ops)
		pinned := state.Pin(permitted)
		cmd.Value = kv.AppendTxn(nil, pinned)
		execute := g.apply
		if state.Inert(permitted) && !g.needsLog(ctx) {
			execute = g.evaluate
		}
		res, err := execute(ctx, partition, cmd)
		if err != nil || res.OK {
			return res, err
		}
		if relay.Retried(ctx) { // this may be the result of another server's first attempt, which it then repeated
			return kv.Result{}, fmt.Errorf("%w: read the catalog to find out whether it was applied", contract.ErrOutcomeUnknown)
		}
		if done, err := kv.DecodeTxnResult([]byte(res.Message)); err != nil || !state.Outdated(pinned, done.Errors) {
			return res, nil //nolint:nilerr // the handler reports the result
		}
	}
	return kv.Result{}, request.Error(http.StatusTooManyRequests, "other requests keep changing the same catalog entries, and this one was not applied. Retry later")
}

// keepForeignNodes returns authorized operations so that they leave the nodes unchanged that the identity may not write. A
// registration may repeat such a node, but its encoding can differ, for example in the letter case of the name.
func keepForeignNodes(id *acl.Identity, state kv.Catalog, ops []kv.TxnOp) []kv.TxnOp {
	ops = slices.Clone(ops)
	for i := range ops {
		if o := &ops[i]; o.Verb == kv.VerbSetNode || o.Verb == kv.VerbCASNode {
			if about := o.About(); mayNode(id, state, &about, aclrules.Write) != nil {
				o.KeepExisting()
			}
		}
	}
	return ops
}

// ownsCatalog reports whether an identity may write every entry of the catalog, whatever its state.
func ownsCatalog(id *acl.Identity) bool {
	return id.MayAll(aclrules.Node, "", aclrules.Write) && id.MayAll(aclrules.Service, "", aclrules.Write)
}

// writtenServices are the names of the services that a transaction's earlier operations write, by node and ID.
type writtenServices map[[2]string]string

// mayCatalog authorizes an operation on the catalog. Permissions apply to service names, so service IDs are resolved
// through state.
func mayCatalog(id *acl.Identity, state kv.Catalog, written writtenServices, about *kv.About, access aclrules.Access) error {
	service := func(of string) string {
		s, _ := state.ServiceOf(about.Node, of)
		return s.Service
	}
	owner := func(name string) error { // checks the service, or the node if name is empty
		if name == "" {
			return mayNode(id, state, about, access)
		}
		return id.Check(aclrules.Service, name, access)
	}
	if about.Next == nil && access == aclrules.Write && mayNode(id, state, about, access) == nil {
		return nil // a deletion by a caller that could delete the whole node
	}
	switch about.Table {
	case kv.VerbSetNode:
		was, found := state.Node(about.Node) // it also finds a node by its ID
		next, writes := about.Next.(api.Node)
		if writes && found && localstate.SameID(was.Node, about.Node) && (about.IfNew || sameNode(was, next)) {
			return nil // it changes nothing
		}
		if other, taken := state.NodeWithID(next.ID); taken { // the registration deletes that node
			if err := id.Check(aclrules.Node, other.Node, access); err != nil {
				return err
			}
		}
		return mayNode(id, state, about, access)
	case kv.VerbSetService:
		if next, ok := about.Next.(api.NodeService); ok {
			if err := id.Check(aclrules.Service, next.Service, access); err != nil {
				return err
			}
			written[[2]string{about.Node, about.ID}] = next.Service
		}
		if was := service(about.ID); was != "" {
			return id.Check(aclrules.Service, was, access)
		}
		return nil
	}
	if next, ok := about.Next.(api.HealthCheck); ok {
		if err := owner(cmp.Or(written[[2]string{about.Node, localstate.FoldID(next.ServiceID)}], service(next.ServiceID))); err != nil {
			return err
		}
		if localstate.SameID(about.ID, contract.SerfHealth) { // the node's sessions depend on it, even while it is missing
			if err := owner(""); err != nil {
				return err
			}
		}
	}
	if was, ok := state.CheckOf(about.Node, about.ID); ok {
		return owner(was.ServiceName)
	}
	return nil
}

// mayNode checks an access to the node of an operation, by the name that the operation writes, or else by the registered one.
func mayNode(id *acl.Identity, state kv.Catalog, about *kv.About, access aclrules.Access) error {
	switch next := about.Next.(type) {
	case api.Node:
		return id.Check(aclrules.Node, next.Node, access)
	case api.HealthCheck:
		return id.Check(aclrules.Node, next.Node, access)
	}
	if _, registered := state.Node(about.Node); !registered { // the command has its name in lower case
		id = id.IgnoringCase()
	}
	return id.Check(aclrules.Node, acl.NodeName(state, about.Node), access)
}

func sameNode(a, b api.Node) bool {
	same := a.ID == b.ID && localstate.SameID(a.Node, b.Node) && a.Address == b.Address && reflect.DeepEqual(a.Locality, b.Locality) &&
		len(a.Meta) == len(b.Meta) && len(a.TaggedAddresses) == len(b.TaggedAddresses)
	for k, v := range a.Meta {
		same = same && b.Meta[k] == v
	}
	for k, v := range a.TaggedAddresses {
		same = same && b.TaggedAddresses[k] == v
	}
	return same
}

// mayWriteAsNode checks the token of a client node's own transaction. It passes for any other sender.
func (g *Guard) mayWriteAsNode(ctx context.Context, state kv.Catalog, ops []kv.TxnOp) error {
	origin := request.OriginOf(ctx)
	if origin == nil || !origin.Own {
		return nil
	}
	return g.Access.AuthorizeNode(ctx, origin.Node, secretIn(ctx), state, ops)
}

// The Guard authorizes a command by the entries that it changes. Consul authorizes some requests by the names in their
// bodies, which a command does not keep. Those requests must pass both checks.

// MayRequestTxn checks the names in the catalog operations of a transaction. ops are the encoded forms of written.
func (g *Guard) MayRequestTxn(ctx context.Context, written []request.TxnOp, ops []kv.TxnOp) error {
	id, err := g.SettledIdentity(ctx, contract.Default)
	if err != nil || id == nil {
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
		return id.Check(aclrules.Node, o.Node.Node.Node.Node, aclrules.Write)
	case o.Service != nil:
		service = o.Service.Service.Service
	case o.Check.Check.ServiceID == "":
		return id.Check(aclrules.Node, o.Check.Check.Node, aclrules.Write)
	default:
		service, field = o.Check.Check.ServiceName, "Check.ServiceName"
	}
	err := id.Check(aclrules.Service, service, aclrules.Write)
	if err != nil && service == "" {
		return fmt.Errorf("%w (set %s to the name of the service)", err, field)
	}
	return err
}

// MayRequestDeregistration requires write on the node as the request spells it, or else on the service that owns the entry.
func (g *Guard) MayRequestDeregistration(ctx context.Context, partition string, d *api.CatalogDeregistration) error {
	id, err := g.SettledIdentity(ctx, contract.Default)
	if err != nil || id.May(aclrules.Node, d.Node, aclrules.Write) {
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
		return id.Denied(aclrules.Node, d.Node, aclrules.Write)
	}
	return id.Check(aclrules.Service, service, aclrules.Write)
}
