// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// txnOp is one operation in the body of /v1/txn.
type txnOp struct {
	KV *struct {
		inScope
		Verb, Key, Session string
		Value              []byte
		Flags, Index       uint64
	}
	Node *struct {
		Verb string
		Node struct {
			api.Node
			inScope
		}
	}
	Service *struct {
		Verb, Node string
		Service    struct {
			api.NodeService
			inScope
			Datacenter, ContentHash string
		}
	}
	Check *struct {
		Verb  string
		Check struct {
			api.HealthCheck
			inScope
		}
	}
}

// scopes returns the scope of each part that the operation has. A valid operation has one.
func (o *txnOp) scopes() (all []inScope) {
	if o.KV != nil {
		all = append(all, o.KV.inScope)
	}
	if o.Node != nil {
		all = append(all, o.Node.Node.inScope)
	}
	if o.Service != nil {
		all = append(all, o.Service.Service.inScope)
	}
	if o.Check != nil {
		all = append(all, o.Check.Check.inScope)
	}
	return all
}

// needsLevel7 reports whether the operation has fields that older servers drop.
func (o *txnOp) needsLevel7() bool {
	return o.Node != nil && catalog.NeedsLevel7(o.Node.Node.Locality, nil) || o.Service != nil && catalog.NeedsLevel7(nil, &o.Service.Service.NodeService)
}

// row converts a catalog operation. If the operation is invalid, refused holds Consul's error message.
func (o *txnOp) row(datacenter string) (op kv.TxnOp, refused string, err error) {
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
		if err := completeService(&o.Service.Service.NodeService); err != nil {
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

// txn serves /v1/txn, which applies its operations atomically.
func (h *handler) txn(w http.ResponseWriter, r *http.Request, p *params) error {
	if r.ContentLength > kv.MaxValueBytes {
		return &statusError{http.StatusRequestEntityTooLarge, fmt.Sprintf("Request body too large, max size: %d bytes", kv.MaxValueBytes)}
	}
	body, err := readBody(w, r, kv.MaxValueBytes)
	if err != nil {
		return err
	}
	var ops []txnOp
	if err := h.decodeCompatibly(body, &ops); err != nil {
		return badRequest("Failed to parse body: %v", err)
	}
	if len(ops) > kv.MaxTxnOps {
		return &statusError{http.StatusRequestEntityTooLarge, fmt.Sprintf("Transaction contains too many operations (%d > %d)", len(ops), kv.MaxTxnOps)}
	}
	partitions := make([]string, len(ops))
	for i := range ops {
		for n, scope := range ops[i].scopes() {
			if n > 0 {
				return badRequest("operation %d has more than one of KV, Node, Service and Check: use one operation for each", i)
			}
			if err := scope.validate(); err != nil {
				return err
			}
			partitions[i] = scope.Partition
		}
	}
	if err := p.selectPartition(partitions...); err != nil {
		return err
	}
	all := make([]kv.TxnOp, 0, len(ops))
	var refused kv.TxnResult
	newFields := false
	cmd := kv.Command{Op: kv.OpTxn}
	for i, o := range ops {
		if o.KV == nil {
			op, why, err := o.row(h.datacenter)
			if err != nil {
				return err
			}
			if why != "" {
				refused.Errors = append(refused.Errors, kv.TxnError{Op: i, What: why})
			}
			all, newFields = append(all, op), newFields || o.needsLevel7()
			cmd.Op = kv.OpCatalog
			continue
		}
		verb := kv.VerbOf(o.KV.Verb)
		switch {
		case verb == 0:
			refused.Errors = append(refused.Errors, kv.TxnError{Op: i, What: fmt.Sprintf("unknown KV verb %q", o.KV.Verb)})
		case o.KV.Key == "" && verb != kv.VerbGetTree && verb != kv.VerbDeleteTree:
			refused.Errors = append(refused.Errors, kv.TxnError{Op: i, What: "Must provide key"})
		}
		all = append(all, kv.TxnOp{Verb: verb, Key: o.KV.Key, Value: o.KV.Value, Flags: o.KV.Flags, Index: o.KV.Index, Session: o.KV.Session})
	}
	if len(all) == 0 || len(refused.Errors) > 0 {
		return writeTxn(w, &refused, p, nil)
	}
	cmd.Value = kv.AppendTxn(nil, all)
	if err := cmd.Validate(); err != nil {
		return err
	}
	if newFields {
		if err := h.requireLevel7(r.Context(), p); err != nil {
			return err
		}
	}
	var answer []byte
	writes := slices.ContainsFunc(all, func(o kv.TxnOp) bool { return o.Verb.Writes() })
	if writes && cmd.Op == kv.OpCatalog {
		err = h.data.mayRequestTxn(r.Context(), ops, all)
	}
	if err == nil {
		answer, err = h.transact(w, r, p, cmd, writes)
	}
	if denied, ok := errors.AsType[denials](err); ok {
		h.audit.denied(r, err)
		return writeTxn(w, &kv.TxnResult{Errors: denied}, p, nil)
	}
	if err != nil {
		return err
	}
	res, err := kv.DecodeTxnResult(answer)
	if err != nil {
		return err
	}
	for i, e := range res.Errors { // the state machine's text is part of the replicated state
		if e.Op < len(all) && (all[e.Op].Verb == kv.VerbLock || all[e.Op].Verb == kv.VerbUnlock) && all[e.Op].Session == "" {
			res.Errors[i].What = "missing session"
		}
	}
	return writeTxn(w, &res, p, h.servicesOfChecks(r.Context(), p))
}

func (h *handler) transact(w http.ResponseWriter, r *http.Request, p *params, cmd kv.Command, writes bool) ([]byte, error) {
	if writes {
		res, err := h.data.Apply(r.Context(), p.partition, cmd)
		if err == nil && res.Code != kv.CodeOK {
			err = resultError(res)
		}
		return []byte(res.Message), err
	}
	relay.SetFinal(r.Context(), true) // no attempt wrote anything
	q := kv.Query{Kind: kv.QueryTxn, Key: string(cmd.Value)}
	if cmd.Op == kv.OpCatalog {
		q.Kind = kv.QueryCatalogTxn
	}
	a, m, err := h.data.Read(r.Context(), p.partition, q, p.consistency())
	if err != nil || len(a.Entries) == 0 {
		return nil, err
	}
	writeMeta(w.Header(), 0, m, p.consistency())
	delete(w.Header(), "X-Consul-Index") // a transaction cannot block
	return a.Entries[0].Value, nil
}

// servicesOfChecks returns a function that adds the name and tags of its service to a check. They are not stored with it.
func (h *handler) servicesOfChecks(ctx context.Context, p *params) func(*api.HealthCheck) {
	read := sync.OnceValues(func() (acl.View, error) {
		view, _, err := h.data.Catalog(ctx, p.partition, p.consistency())
		return view, err
	})
	return func(c *api.HealthCheck) {
		if c.ServiceTags = nil; c.ServiceID == "" {
			return
		}
		view, err := read()
		if err != nil {
			return // the transaction has succeeded, and the client must learn that
		}
		if s, ok := view.All.ServiceOf(c.Node, c.ServiceID); ok && view.ID.May(acl.Service, s.Service, acl.Read) {
			c.ServiceName, c.ServiceTags = s.Service, s.Tags
		}
	}
}

// appendRow appends what an operation found or wrote.
func appendRow(b []byte, e *kv.Entry, complete func(*api.HealthCheck)) ([]byte, error) {
	kind := ""
	row := kv.CatalogEntry(e)
	switch found := row.(type) {
	case api.Node:
		kind = `{"Node":`
	case api.NodeService:
		withMeshFields(&found)
		kind, row = `{"Service":`, found
	case api.HealthCheck:
		complete(&found)
		kind, row = `{"Check":`, found
	default:
		return append(appendEntry(append(b, `{"KV":`...), e), '}'), nil
	}
	text, err := json.Marshal(row)
	return append(append(append(b, kind...), text...), '}'), err
}

// writeTxn writes the result of a transaction, with status 409 if it was rolled back.
func writeTxn(w http.ResponseWriter, res *kv.TxnResult, p *params, complete func(*api.HealthCheck)) error {
	b := []byte(`{"Results":`)
	if len(res.Errors) > 0 {
		b = append(b, "null"...)
	} else {
		b = append(b, '[')
		for i := range res.Entries {
			if i > 0 {
				b = append(b, ',')
			}
			row, err := appendRow(b, &res.Entries[i], complete)
			if err != nil {
				return err
			}
			b = row
		}
		b = append(b, ']')
	}
	b = append(b, `,"Errors":`...)
	if len(res.Errors) == 0 {
		writeJSONBytes(w, append(b, "null}"...), p.pretty, nil)
		return nil
	}
	for i, e := range res.Errors {
		b = append(b, "[,"[min(i, 1)])
		b = strconv.AppendInt(append(b, `{"OpIndex":`...), int64(e.Op), 10)
		b = append(appendJSONString(append(b, `,"What":`...), e.What), '}')
	}
	w.Header()["Content-Type"] = jsonType
	w.WriteHeader(http.StatusConflict)
	writeJSONBytes(w, append(b, "]}"...), p.pretty, nil)
	return nil
}
