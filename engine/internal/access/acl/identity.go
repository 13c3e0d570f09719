// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// IDs and names that every cluster has.
const (
	ManagementID   = "00000000-0000-0000-0000-000000000001"
	ManagementName = "global-management"
	ReadOnlyID     = "00000000-0000-0000-0000-000000000002" // a policy
	ReadOnlyName   = "builtin/global-read-only"
	AnonymousID    = "00000000-0000-0000-0000-000000000002" // a token
	// AnonymousSecret selects the anonymous token, even on a node with a default token.
	AnonymousSecret = "anonymous"
)

// Identity is a caller and its permissions. A nil Identity has every permission, and stands for a caller that is not
// subject to ACLs.
type Identity struct {
	Accessor    string    // the token's accessor ID, or a label for a caller without a token
	Description string    // of the token
	Created     time.Time // set only with Expires
	Expires     time.Time
	rules       *Set
	manages     bool // has every permission
	allows      bool // the default policy is allow
	confined    bool // it needs access to a node for that node's services and checks
}

// Manager returns an identity with every permission.
func Manager(accessor string) *Identity { return &Identity{Accessor: accessor, manages: true} }

// NewIdentity returns an identity with the given rules. allows is the default policy, which applies if no rule matches.
func NewIdentity(accessor string, rules *Set, allows bool) *Identity {
	return &Identity{Accessor: accessor, rules: rules, allows: allows}
}

// defaultAccess returns the access that applies if no rule matches. The default policy never grants ACL or Enroll, because
// those allow granting further permissions.
func (i *Identity) defaultAccess(r aclrules.Resource) aclrules.Access {
	if i.allows && r != aclrules.ACL && r != aclrules.Enroll {
		return aclrules.Write
	}
	return aclrules.Deny
}

// May reports whether the identity has access a to the named resource.
func (i *Identity) May(r aclrules.Resource, name string, a aclrules.Access) bool {
	if i == nil || i.manages {
		return true
	}
	is := i.rules.access(r, name)
	if is == aclrules.Unspecified {
		is = i.defaultAccess(r)
	}
	return is >= a
}

// MayAll reports whether the identity has access a to every resource whose name starts with prefix.
func (i *Identity) MayAll(r aclrules.Resource, prefix string, a aclrules.Access) bool {
	return i == nil || i.manages || i.rules.below(r, prefix, a, i.defaultAccess(r))
}

// MaySome reports whether the default policy or any rule grants access a to a resource of kind r. Other rules may override that grant.
func (i *Identity) MaySome(r aclrules.Resource, a aclrules.Access) bool {
	if i == nil || i.manages || i.defaultAccess(r) >= a {
		return true
	}
	some := false
	grants := func(_ []byte, is aclrules.Access) bool {
		some = some || is >= a
		return some
	}
	rules := i.rules.spelled[r]
	rules.exact.Root().Walk(grants)
	rules.prefix.Root().Walk(grants)
	return some
}

// Check is like May, but returns an error that names the missing permission.
func (i *Identity) Check(r aclrules.Resource, name string, a aclrules.Access) error {
	if i.May(r, name, a) {
		return nil
	}
	return i.Denied(r, name, a)
}

// ErrDenied means that the identity lacks a permission. Clients match its text.
var ErrDenied = errors.New("Permission denied") //nolint:staticcheck // Consul's text, capital and all

// ErrUnknown means that the token does not exist or has expired. Clients match its text.
var ErrUnknown = errors.New("ACL not found") //nolint:staticcheck // likewise

var errNotBootstrapped = fmt.Errorf("ACL system must be bootstrapped before making any requests that require authorization: %w", ErrUnknown)

// Denied returns an ErrDenied that names the missing permission.
func (i *Identity) Denied(r aclrules.Resource, name string, a aclrules.Access) error {
	on := ""
	if r.Named() {
		on = fmt.Sprintf(" on %q", name)
	}
	if i.Accessor == AnonymousID {
		return fmt.Errorf("%w: anonymous token lacks permission '%v:%v'%s. The anonymous token is used implicitly when a request does not specify a token.", ErrDenied, r, a, on) //nolint:staticcheck // Consul's text
	}
	return fmt.Errorf("%w: token with AccessorID '%s' lacks permission '%v:%v'%s", ErrDenied, i.Accessor, r, a, on)
}

// serversService is the service under which the leader registers the servers.
const serversService = "consul"

// OwnNode returns the identity of a client node that acts for itself. The node has proved its name, and is confined to its
// own entries. With settings.EnforceAgentTokens, package resolver also requires a token for its services.
func OwnNode(name string) *Identity {
	id := NewIdentity("node "+name, Merge([]aclrules.Rule{
		{Resource: aclrules.Node, Name: aclrules.Node.Fold(name), Access: aclrules.Write}, {Resource: aclrules.Session, Name: aclrules.Session.Fold(name), Access: aclrules.Write}, {Resource: aclrules.Service, Prefix: true, Access: aclrules.Write},
		{Resource: aclrules.Service, Name: serversService, Access: aclrules.Read}, {Resource: aclrules.Node, Prefix: true, Access: aclrules.Read}, {Resource: aclrules.Query, Prefix: true, Access: aclrules.Read},
	}), false).IgnoringCase()
	id.confined = true
	return id
}

// CheckEntriesOf returns an error if the identity is confined to the catalog entries of another node.
func (i *Identity) CheckEntriesOf(node string, a aclrules.Access) error {
	if i == nil || !i.confined {
		return nil
	}
	return i.Check(aclrules.Node, node, a)
}

// OwnerName is the accessor of the owner of a node's machine. Authority does not resolve the owner's token.
const OwnerName = "owner of the machine"

// InitialManagementName is the accessor of the initial management token until a server has stored that token.
const InitialManagementName = "initial management"

// CheckAll is MayAll with an error. For a resource without names it is Check.
func (i *Identity) CheckAll(r aclrules.Resource, prefix string, a aclrules.Access) error {
	switch {
	case !r.Named():
		return i.Check(r, "", a)
	case i.MayAll(r, prefix, a):
		return nil
	}
	return fmt.Errorf("%w (required for every name with this prefix)", i.Denied(r, prefix, a))
}
