// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/importer"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Right is the permission that a route requires before its handler runs. The zero value denies every request.
type Right struct {
	kind     rightKind
	resource aclrules.Resource
	always   aclrules.Access // required for every method; if unspecified, GET needs Read and the others need Write
	forward  forwardRule     // applies instead to a request for another datacenter
}

type rightKind byte

const (
	closed rightKind = iota
	// open requires no permission.
	open
	// ofData leaves the decision to the Guard's methods or the handler, based on the data that the request reads, writes or names
	// in its body.
	ofData
	// ofAll requires a permission on a resource without names, such as operator.
	ofAll
	// ofNode requires a permission on this node's name.
	ofNode
	// ofName requires a permission on the name in the path.
	ofName
	// ofJoinedNode is like ofNode, but open on a node that has neither a cluster nor ACLs of its own.
	ofJoinedNode
)

// The rights that routes require.
var (
	Public        = Right{kind: open, forward: forwardAll()}
	OperatorRight = Right{kind: ofAll, resource: aclrules.Operator, forward: forwardAll(aclrules.Operator)}
	KeyringRight  = Right{kind: ofAll, resource: aclrules.Keyring, forward: forwardAll(aclrules.Keyring)}
	ACLRight      = Right{kind: ofAll, resource: aclrules.ACL, forward: forwardAll(aclrules.ACL)}
	ACLReadRight  = Right{kind: ofAll, resource: aclrules.ACL, always: aclrules.Read, forward: forwardAll(aclrules.ACL)}
	ACLWriteRight = Right{kind: ofAll, resource: aclrules.ACL, always: aclrules.Write, forward: forwardAll(aclrules.ACL)}
	AgentRight    = Right{kind: ofNode, resource: aclrules.Agent, forward: forwardAll(aclrules.Agent)}
	JoinRight     = Right{kind: ofJoinedNode, resource: aclrules.Agent, forward: forwardAll(aclrules.Agent)}
	NodeRight     = Right{kind: ofNode, resource: aclrules.Node, forward: forwardAll(aclrules.Node)}
	EventRight    = Right{kind: ofName, resource: aclrules.Event, forward: forwardNamed(aclrules.Event)}

	// HostAgentRight leaves the check of the host agent's key to the handler.
	HostAgentRight = Right{kind: open, forward: forwardAll(aclrules.Agent)}
	// DiagnosticsRight leaves the permission on the agent to the handler, because the path may name another node.
	DiagnosticsRight = Right{kind: ofAll, resource: aclrules.Operator, forward: forwardAll(aclrules.Operator, aclrules.Agent)}

	// ReplicationRight is public in the local datacenter only.
	ReplicationRight = Right{kind: open, forward: forwardAll(aclrules.ACL)}

	// TimelineRight leaves the decision about each event to Guard.Events. Another datacenter would not know the token.
	TimelineRight = Right{kind: open, forward: forwardAll(aclrules.Operator, aclrules.ACL, aclrules.Key, aclrules.Session, aclrules.Node, aclrules.Service)}

	PerKey      = perData(forwardKey)
	PerTxnOp    = perData(forwardTxn)
	PerSession  = perData(forwardAll(aclrules.Session))
	PerEvent    = perData(forwardAll(aclrules.Event))
	PerQuery    = perData(forwardQuery)
	PerName     = perData(forwardAll(aclrules.Service, aclrules.Node, aclrules.Query)) // of DNS
	PerLock     = perData(forwardAll(aclrules.Key, aclrules.Session))
	PerNode     = perData(forwardAll(aclrules.Node))
	PerEntry    = perData(forwardAll(aclrules.Service, aclrules.Node))
	PerInstance = perData(forwardNamed(aclrules.Service, aclrules.Node)) // of the service in the path

	BootstrapRight = Public.controlling()
	LoginRight     = Public.controlling()
	SettingsRight  = OperatorRight.controlling()
	SetupRight     = perData(forwardACLWrite).controlling()
	RestoreRight   = ACLWriteRight.controlling()
	MoveRight      = perData(forwardACLWrite).controlling() // Guard.Move decides
)

func perData(forward forwardRule) Right { return Right{kind: ofData, forward: forward} }

// controlling returns the right for a route whose writes can give control of a cluster. Forwarding such a write to another
// datacenter requires ACL and operator write permission.
func (needs Right) controlling() Right {
	needs.forward = forwardControl(needs.forward)
	return needs
}

// Forwards reports whether the right has a rule for other datacenters. Without one, such requests need ACL write permission.
func (needs Right) Forwards() bool { return needs.forward != nil }

// access returns the access level that a request needs.
func (needs Right) access(r *http.Request) aclrules.Access {
	switch {
	case needs.always != aclrules.Unspecified:
		return needs.always
	case r.Method == http.MethodGet:
		return aclrules.Read
	}
	return aclrules.Write
}

// An Await specifies which requests of a route wait until the node knows whether ACLs are enabled. The routes that diagnose
// and recover a cluster without a leader must not wait.
type Await byte

const (
	// AwaitAlways delays every request.
	AwaitAlways Await = iota
	// AwaitACLState lets a stale read wait only until the local state is readable.
	AwaitACLState
	// AwaitSettings lets every read wait only until the local state is readable.
	AwaitSettings
	// AwaitUnlessStale does not delay a stale read.
	AwaitUnlessStale
	// AwaitWrites does not delay reads.
	AwaitWrites
	// AwaitIfUninformed delays writes while the node has no record of the ACL settings, because the node later copies those
	// writes into the catalog without a token.
	AwaitIfUninformed
	// AwaitNever delays no request. The Guard still waits when the handler reads or writes data.
	AwaitNever
)

// awaitACLs delays a request as its route requires.
func (g *Guard) awaitACLs(r *http.Request, await Await, p *request.Params) error {
	read := r.Method == http.MethodGet
	switch {
	case await == AwaitACLState && read && p.Stale, await == AwaitSettings && read:
		return g.readable(r.Context())
	case await == AwaitNever, await == AwaitWrites && read, await == AwaitUnlessStale && read && p.Stale,
		await == AwaitIfUninformed && (read || !g.Access.Uninformed()):
		return nil
	}
	return g.Access.Settled(r.Context())
}

// Admit rejects a request whose sender lacks the permission that its route requires.
func (g *Guard) Admit(r *http.Request, needs Right, await Await, p *request.Params) error {
	if err := g.awaitACLs(r, await, p); err != nil {
		return err
	}
	if on, _ := g.Access.On(); !on {
		return nil
	}
	if r.Method != http.MethodGet && !p.Traits.Has(routeattr.CachedToken) {
		g.ExpireToken(r)
	}
	switch needs.kind {
	case open:
		return nil
	case ofData: // reject an invalid token early
		_, err := g.Identity(r.Context())
		nodeState := p.Traits.Has(routeattr.Local) && !p.Traits.Has(routeattr.PerDatacenter) // the node's own state needs no leader
		if errors.Is(err, contract.ErrNotReady) && !p.Stale && !nodeState {
			_, err = g.SettledIdentity(r.Context(), contract.Default) // waits for a leader
		}
		return err
	}
	name := ""
	switch needs.kind {
	case ofJoinedNode:
		if g.joiner != nil && g.joiner.AwaitsJoin() && !g.Restrictions.ACL.Enabled {
			return nil
		}
		fallthrough
	case ofNode:
		name = g.node.Name()
	case ofName:
		name = p.Rest
	case closed:
		return acl.ErrDenied
	}
	err := g.Check(r.Context(), needs.resource, name, needs.access(r))
	if errors.Is(err, contract.ErrNotReady) && request.SecretOf(r) == "" { // the provider sends the owner token only after a 403
		return fmt.Errorf("%w: the node's owner token is required because %s", acl.ErrDenied, err.Error())
	}
	return err
}

// SetupGate is a Backend whose cluster may be closed to clients until its restore and ACL setup are complete.
type SetupGate interface {
	// SetupPending reports whether the node is closed to clients. It does not block.
	SetupPending() bool
	// IsOwner reports whether a secret is the node's owner token.
	IsOwner(secret string) bool
	// Setup returns the state of the setup as the leader has it.
	Setup(ctx context.Context) (api.Setup, error)
	// RestoreBackup and CompleteSetup return ErrRefused unless the setup is pending.
	RestoreBackup(ctx context.Context, r api.BackupRestore) (api.BackupRestored, error)
	CompleteSetup(ctx context.Context, settings map[string]*string) (kv.Result, error)
}

var errOwnerOnly = fmt.Errorf("%w: the node's owner token is required while the cluster's setup is pending", acl.ErrDenied)

// AdmitDuringSetup refuses everything but status and administration while the setup is pending. ACLs are not enabled yet,
// so changes require the owner token. Not even the owner may write data, because the initial restore does not replace
// existing keys.
func (g *Guard) AdmitDuringSetup(r *http.Request, traits routeattr.Set) error {
	switch read := r.Method == http.MethodGet; {
	case read && traits.Has(routeattr.SetupReads):
		return nil
	case !read && traits.Has(routeattr.SetupWrites):
		if g.Setup.IsOwner(request.SecretOf(r)) {
			return nil
		}
		return errOwnerOnly
	}
	return contract.ErrSetupPending
}

var errNoMigrations = request.Error(http.StatusNotImplemented, "this node does not support migrations")

// migrating reports whether this node's state has a migration in progress.
func (g *Guard) migrating() bool {
	m := g.backend.Migration()
	return m != nil && m.Err() != nil
}

// AdmitDuringMigration refuses requests for replicated data while a migration is in progress.
func (g *Guard) AdmitDuringMigration(ctx context.Context, traits routeattr.Set) error {
	if !g.migrating() || traits.Has(routeattr.DuringMigration) {
		return nil
	}
	if o := request.OriginOf(ctx); o != nil && o.Own {
		return nil
	}
	return g.backend.Migration().Confirmed(ctx)
}

// AdmitReadDuringMigration is like AdmitDuringMigration for a request that changes nothing. During the switch of a move, the catalog
// can be read: client nodes need it for DNS, which the fence of Consul refuses.
func (g *Guard) AdmitReadDuringMigration(ctx context.Context, traits routeattr.Set) error {
	if g.migrating() && traits.Has(routeattr.Catalog) && g.backend.Migration().Move().Phase == migrateproto.Switching {
		return nil
	}
	return g.AdmitDuringMigration(ctx, traits)
}

// AdmitWhileReturning refuses changes of replicated data while a fleet switches back to Consul. Sessions can still be renewed.
// A transaction may only read, so the leader decides.
func (g *Guard) AdmitWhileReturning(r *http.Request, traits routeattr.Set) error {
	if r.Method == http.MethodGet || g.backend.Migration() == nil {
		return nil
	}
	if traits.Has(routeattr.DuringMigration) || traits.Has(routeattr.Renewal) || traits.Has(routeattr.Txn) {
		return nil
	}
	if o := request.OriginOf(r.Context()); o != nil && o.Own {
		return nil
	}
	return g.backend.Migration().WriteErr()
}

// Move is like Migration, but a client node may also read the move for itself.
func (g *Guard) Move(r *http.Request) (*importer.Migration, error) {
	if o := request.OriginOf(r.Context()); o == nil || !o.Own || r.Method != http.MethodGet {
		if err := g.Check(r.Context(), aclrules.ACL, "", aclrules.Write); err != nil {
			return nil, err
		}
		return g.Migration(r)
	}
	if g.backend.Migration() == nil {
		return nil, errNoMigrations
	}
	return g.backend.Migration(), nil
}

// Migration returns the cluster's side of a migration, which requires ACL write permission.
func (g *Guard) Migration(r *http.Request) (*importer.Migration, error) {
	if g.backend.Migration() == nil {
		return nil, errNoMigrations
	}
	if g.Setup.SetupPending() { // ACLs are not enabled yet
		return nil, contract.ErrSetupPending
	}
	// As for a snapshot: a node that has just started may learn only now that ACLs are enabled.
	id, err := g.SettledIdentity(r.Context(), contract.Consistent)
	if err != nil {
		return nil, err
	}
	return g.backend.Migration(), id.Check(aclrules.ACL, "", aclrules.Write)
}
