// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpointtest

import (
	"context"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Handler returns the API of a server. ACLs are disabled unless cfg has an Access.
func Handler(s wiring.Server, cfg wiring.Config) http.Handler {
	return wiring.NewHandler(complete(s, cfg))
}

// Server is like Handler, but returns an HTTP server with a node's limits. The caller must close it.
func Server(s wiring.Server, cfg wiring.Config) *http.Server {
	return wiring.NewServer(complete(s, cfg))
}

func complete(s wiring.Server, cfg wiring.Config) wiring.Config {
	cfg.Backend = wiring.ForServer(s)
	if cfg.Access == nil {
		cfg.Access = NoACLs{}
	}
	return cfg
}

// NoACLs is the Access of a server whose ACLs are disabled. It knows no token, and its nil identities have all permissions.
type NoACLs struct{}

func (NoACLs) Accessor(string) string                                { return "" }
func (NoACLs) Again() (uint64, func())                               { return 0, func() {} }
func (NoACLs) Exists(context.Context, string) bool                   { return false }
func (NoACLs) Expire(string)                                         {}
func (NoACLs) Holder(context.Context, string) (*acl.Identity, error) { return nil, nil }
func (NoACLs) On() (on, allows bool)                                 { return false, true }
func (NoACLs) Provisional() bool                                     { return false }
func (NoACLs) Settled(context.Context) error                         { return nil }
func (NoACLs) Uninformed() bool                                      { return false }
func (NoACLs) Who(context.Context, string) (*acl.Identity, error)    { return nil, nil }

func (NoACLs) AuthorizeNode(context.Context, string, string, kv.Catalog, []kv.TxnOp) error {
	return acl.ErrDenied
}
