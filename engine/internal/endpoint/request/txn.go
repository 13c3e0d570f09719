// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package request

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// TxnOp is one operation in the body of /v1/txn.
type TxnOp struct {
	KV *struct {
		Scope
		Verb, Key, Session string
		Value              []byte
		Flags, Index       uint64
		// A client may send back these fields of an entry.
		LockIndex, CreateIndex, ModifyIndex uint64
	}
	Node *struct {
		Verb string
		Node struct {
			api.Node
			Scope
		}
	}
	Service *struct {
		Verb, Node string
		Service    struct {
			api.NodeService
			Scope
			Datacenter, ContentHash string
		}
	}
	Check *struct {
		Verb  string
		Check struct {
			api.HealthCheck
			Scope
		}
	}
	// Warnings is set by Row.
	Warnings servicedef.Warnings `json:"-"`
}

// Scopes returns the scope of each part that the operation has. A valid operation has one.
func (o *TxnOp) Scopes() (all []Scope) {
	if o.KV != nil {
		all = append(all, o.KV.Scope)
	}
	if o.Node != nil {
		all = append(all, o.Node.Node.Scope)
	}
	if o.Service != nil {
		all = append(all, o.Service.Service.Scope)
	}
	if o.Check != nil {
		all = append(all, o.Check.Check.Scope)
	}
	return all
}

// Row converts a catalog operation. If the operation is invalid, refused holds Consul's error message.
func (o *TxnOp) Row(datacenter string) (op kv.TxnOp, refused string, err error) {
	verb := kv.Verb(0)
	switch {
	case o.Node != nil:
		if verb = kv.CatalogVerb(kv.VerbSetNode, o.Node.Verb); verb == 0 {
			return op, fmt.Sprintf("unknown Node verb %q", o.Node.Verb), nil
		}
		o.Node.Node.Datacenter = datacenter
		op, err = kv.NodeOp(verb, o.Node.Node.Node, o.Node.Node.ModifyIndex)
	case o.Service != nil:
		if verb = kv.CatalogVerb(kv.VerbSetService, o.Service.Verb); verb == 0 {
			return op, fmt.Sprintf("unknown Service verb %q", o.Service.Verb), nil
		}
		o.Service.Service.ID = cmp.Or(o.Service.Service.ID, o.Service.Service.Service)
		if o.Warnings, err = CompleteService(&o.Service.Service.NodeService); err != nil {
			return op, err.Error(), nil //nolint:nilerr // it is the operation's result
		}
		op, err = kv.ServiceOp(verb, o.Service.Node, o.Service.Service.NodeService, o.Service.Service.ModifyIndex)
	case o.Check != nil:
		if verb = kv.CatalogVerb(kv.VerbSetCheck, o.Check.Verb); verb == 0 {
			return op, fmt.Sprintf("unknown Check verb %q", o.Check.Verb), nil
		}
		o.Check.Check.CheckID = cmp.Or(o.Check.Check.CheckID, o.Check.Check.Name)
		op, err = kv.CheckOp(verb, o.Check.Check.HealthCheck, o.Check.Check.ModifyIndex)
	default:
		return op, "no operation specified", nil
	}
	return op, "", err
}

// CompleteService validates a service for the catalog, and drops the empty objects that clients send for unset fields.
func CompleteService(s *api.NodeService) (servicedef.Warnings, error) {
	for _, field := range []*json.RawMessage{&s.Proxy, &s.Connect} {
		if servicedef.EmptyJSON(*field) {
			*field = nil
		}
	}
	return servicedef.CompleteEntry(s)
}

// WithMeshFields adds the objects that Consul returns for every service, and that its clients may not check for nil.
func WithMeshFields(s *api.NodeService) {
	for _, field := range []*json.RawMessage{&s.Proxy, &s.Connect} {
		if len(*field) == 0 {
			*field = json.RawMessage("{}")
		}
	}
}
