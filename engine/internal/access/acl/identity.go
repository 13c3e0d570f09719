// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"errors"
	"fmt"
	"time"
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

// Identity is who asks for something, and what that may. The nil Identity may everything: nobody is asked who it is.
type Identity struct {
	Accessor string // the token's, or a word for who has none
	Expires  time.Time
	rules    *Set
	manages  bool // everything
	allows   bool // what no rule is about
	confined bool // it needs access to a node for that node's services and checks
}

// Manager may everything.
func Manager(accessor string) *Identity { return &Identity{Accessor: accessor, manages: true} }

// NewIdentity is who has rules. allows says whether it may what none of them is about.
func NewIdentity(accessor string, rules *Set, allows bool) *Identity {
	return &Identity{Accessor: accessor, rules: rules, allows: allows}
}

// otherwise is what no rule is about. Nobody gets the rights to give rights by chance.
func (i *Identity) otherwise(r Resource) Access {
	if i.allows && r != ACL && r != Enroll {
		return Write
	}
	return Deny
}

// May tells whether the identity has an access to something.
func (i *Identity) May(r Resource, name string, a Access) bool {
	if i == nil || i.manages {
		return true
	}
	is := i.rules.access(r, name)
	if is == Unsaid {
		is = i.otherwise(r)
	}
	return is >= a
}

// MayAll tells whether the identity has an access to everything whose name begins with prefix.
func (i *Identity) MayAll(r Resource, prefix string, a Access) bool {
	return i == nil || i.manages || i.rules.below(r, prefix, a, i.otherwise(r))
}

// Check is May with the error that says why not.
func (i *Identity) Check(r Resource, name string, a Access) error {
	if i.May(r, name, a) {
		return nil
	}
	return i.Denied(r, name, a)
}

// ErrDenied: the identity lacks a right. Clients look for the text.
var ErrDenied = errors.New("Permission denied") //nolint:staticcheck // Consul's text, capital and all

// ErrUnknown: there is no such token, or it has expired. Clients look for the text.
var ErrUnknown = errors.New("ACL not found") //nolint:staticcheck // likewise

var errNotBootstrapped = fmt.Errorf("ACL system must be bootstrapped before making any requests that require authorization: %w", ErrUnknown)

// Denied says what the identity lacks.
func (i *Identity) Denied(r Resource, name string, a Access) error {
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
// own entries. With kv.SettingEnforceAgentTokens, package auth also requires a token for its services.
func OwnNode(name string) *Identity {
	id := NewIdentity("node "+name, Merge([]Rule{
		{Resource: Node, Name: Node.Fold(name), Access: Write}, {Resource: Session, Name: Session.Fold(name), Access: Write}, {Resource: Service, Prefix: true, Access: Write},
		{Resource: Service, Name: serversService, Access: Read}, {Resource: Node, Prefix: true, Access: Read}, {Resource: Query, Prefix: true, Access: Read},
	}), false)
	id.confined = true
	return id
}

// CheckEntriesOf returns an error if the identity is confined to the catalog entries of another node.
func (i *Identity) CheckEntriesOf(node string, a Access) error {
	if i == nil || !i.confined {
		return nil
	}
	return i.Check(Node, node, a)
}

// OwnerName is the accessor of who owns the machine of a node (Authority does not know it).
const OwnerName = "owner of the machine"
