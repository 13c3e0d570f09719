// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pending

import (
	"context"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

var errNoTokens = fmt.Errorf("%w: it has not joined a cluster yet, so it accepts no ACL token but acl.tokens.agent_recovery", contract.ErrNotReady)

// Access implements authz.Access from the server's configuration alone.
type Access struct {
	Node   string
	Config acl.Config
	// AssumeNoACLs lets the server assume that its cluster will have no ACLs.
	AssumeNoACLs bool
	// OwnerToken reports whether a secret is that of the machine's owner. It may be nil.
	OwnerToken func(secret string) bool
}

// On implements authz.Access. It never reports the default policy "allow", because the cluster may have rules that deny.
func (a *Access) On() (on, allows bool) { return !a.AssumeNoACLs, false }

// Who implements authz.Access. It refuses the initial management token too, which an existing cluster may have deleted.
func (a *Access) Who(_ context.Context, secret string) (*acl.Identity, error) {
	if id := a.Config.Recovery(a.Node, secret); id != nil {
		return id, nil
	}
	if a.OwnerToken != nil && secret != "" && a.OwnerToken(secret) {
		return acl.Manager(acl.OwnerName), nil
	}
	if !a.Config.Enabled {
		return nil, fmt.Errorf("%w. If the cluster will not use ACLs, set acl { enabled = false }", errNoTokens)
	}
	return nil, errNoTokens
}

// Uninformed implements authz.Access. The server checks its registrations again once it has caught up with its cluster.
func (*Access) Uninformed() bool { return true }

// Provisional implements authz.Access.
func (*Access) Provisional() bool { return true }

// Settled implements authz.Access. Nothing waits, because the backend has no data to protect.
func (*Access) Settled(context.Context) error { return nil }

// Holder implements authz.Access.
func (*Access) Holder(context.Context, string) (*acl.Identity, error) { return nil, errNoTokens }

// Again implements authz.Access.
func (*Access) Again() (number uint64, forget func()) { return 0, func() {} }

// Expire implements authz.Access.
func (*Access) Expire(string) {}

// Exists implements authz.TokenVerifier.
func (*Access) Exists(context.Context, string) bool { return false }

// Accessor implements authz.TokenVerifier.
func (*Access) Accessor(string) string { return "" }

// AuthorizeNode implements authz.Access.
func (*Access) AuthorizeNode(context.Context, string, string, kv.Catalog, []kv.TxnOp) error {
	return contract.ErrNoLeader
}
