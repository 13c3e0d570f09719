// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Txn serves /v1/txn, which applies its operations atomically.
func (e *Endpoints) Txn(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	limit := e.guard.Restrictions.TxnLimit()
	if r.ContentLength > limit {
		return request.Error(http.StatusRequestEntityTooLarge, fmt.Sprintf("Request body too large, max size: %d bytes", limit))
	}
	body, err := request.ReadBody(w, r, limit)
	if err != nil {
		return err
	}
	var ops []request.TxnOp
	if err := cpugate.Decode(r.Context(), len(body), func() error { return request.DecodeStrictly(body, &ops) }); err != nil {
		return request.BadRequest("Failed to parse body: %v", err)
	}
	if len(ops) > kv.MaxTxnOps {
		return request.Error(http.StatusRequestEntityTooLarge, fmt.Sprintf("Transaction contains too many operations (%d > %d)", len(ops), kv.MaxTxnOps))
	}
	partitions := make([]string, len(ops))
	for i := range ops {
		for n, scope := range ops[i].Scopes() {
			if n > 0 {
				return request.BadRequest("operation %d has more than one of KV, Node, Service and Check: use one operation for each", i)
			}
			if err := scope.CheckRequest(); err != nil {
				return err
			}
			partitions[i] = scope.Partition
		}
	}
	if err := p.SelectPartition(partitions...); err != nil {
		return err
	}
	all := make([]kv.TxnOp, 0, len(ops))
	var refused kv.TxnResult
	var warnings []string
	cmd := kv.Command{Op: kv.OpTxn}
	for i, o := range ops {
		if o.KV == nil {
			op, why, err := o.Row(e.node.Datacenter)
			if err != nil {
				return err
			}
			if why != "" {
				refused.Errors = append(refused.Errors, kv.TxnError{Op: i, What: why})
			}
			warnings = append(warnings, o.Warnings...)
			all = append(all, op)
			cmd.Op = kv.OpCatalog
			continue
		}
		verb := kv.VerbOf(o.KV.Verb)
		switch most := e.guard.Restrictions.ValueLimit(); {
		case int64(len(o.KV.Value)) > most:
			return request.Error(http.StatusRequestEntityTooLarge, fmt.Sprintf("Value for key %q is too large (%d > %d bytes)", o.KV.Key, len(o.KV.Value), most))
		case (verb == kv.VerbCAS || verb == kv.VerbDeleteCAS) && o.KV.Index == 0 && o.KV.ModifyIndex != 0:
			return request.BadRequest("operation %d has a ModifyIndex but no Index: set Index to the one that the key must have", i)
		case verb == 0:
			refused.Errors = append(refused.Errors, kv.TxnError{Op: i, What: fmt.Sprintf("unknown KV verb %q", o.KV.Verb)})
		case o.KV.Key == "" && verb != kv.VerbGetTree && verb != kv.VerbDeleteTree:
			refused.Errors = append(refused.Errors, kv.TxnError{Op: i, What: "Must provide key"})
		case verb == kv.VerbGetTree:
			o.KV.Value, o.KV.Flags = nil, 0 // reserved for kv.TxnOp.Skip
		}
		all = append(all, kv.TxnOp{Verb: verb, Key: o.KV.Key, Value: o.KV.Value, Flags: o.KV.Flags, Index: o.KV.Index, Session: o.KV.Session})
	}
	if len(all) == 0 || len(refused.Errors) > 0 {
		return writeTxn(w, &refused, p, nil)
	}
	cmd.Value = kv.AppendTxn(nil, all)
	if err := cmd.ValidateAt(kv.LatestLevel()); err != nil { // the replica checks the level of its partition
		return err
	}
	var answer []byte
	writes := slices.ContainsFunc(all, func(o kv.TxnOp) bool { return o.Verb.Writes() })
	if writes && cmd.Op == kv.OpCatalog {
		err = e.guard.MayRequestTxn(r.Context(), ops, all)
	}
	timer := telemetry.Process().ConsulTimer("txn.apply")
	if err == nil {
		answer, err = e.transactCharged(w, r, p, cmd, all, writes)
	}
	e.countTxn(ops, err)
	if denied, ok := errors.AsType[authz.Denials](err); ok {
		e.guard.AuditDenial(r, err)
		return writeTxn(w, &kv.TxnResult{Errors: denied}, p, nil)
	}
	if err != nil {
		return err
	}
	res, err := kv.DecodeTxnResult(answer)
	if err != nil {
		return err
	}
	if len(res.Errors) == 0 {
		e.node.Warn(warnings)
		if writes {
			timer.Stop()
		}
	}
	for i, e := range res.Errors { // the text is replaced here, because the state machine's text is part of the replicated state
		if e.Op < len(all) && (all[e.Op].Verb == kv.VerbLock || all[e.Op].Verb == kv.VerbUnlock) && all[e.Op].Session == "" {
			res.Errors[i].What = "missing session"
		}
	}
	return writeTxn(w, &res, p, e.servicesOfChecks(r.Context(), p))
}

func (e *Endpoints) transact(w http.ResponseWriter, r *http.Request, p *request.Params, cmd kv.Command, writes bool) ([]byte, error) {
	if writes {
		res, err := e.guard.Apply(r.Context(), p.Partition, cmd)
		return []byte(res.Message), request.ResultError(res, err)
	}
	relay.SetFinal(r.Context(), true) // no attempt wrote anything
	q := kv.Query{Kind: kv.QueryTxn, Key: string(cmd.Value)}
	if cmd.Op == kv.OpCatalog {
		q.Kind = kv.QueryCatalogTxn
	}
	a, m, err := e.guard.Read(r.Context(), p.Partition, q, p.Consistency())
	if err != nil || len(a.Entries) == 0 {
		return nil, err
	}
	request.WriteMeta(w.Header(), 0, m, p.Consistency())
	delete(w.Header(), "X-Consul-Index") // a transaction cannot block
	return a.Entries[0].Value, nil
}

// servicesOfChecks returns a function that fills in the service name and tags of a check, which are not stored with the
// check.
func (e *Endpoints) servicesOfChecks(ctx context.Context, p *request.Params) func(*api.HealthCheck) {
	read := sync.OnceValues(func() (acl.ReadableCatalog, error) {
		view, _, err := e.guard.Catalog(ctx, p.Partition, p.Consistency())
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
		if s, ok := view.All.ServiceOf(c.Node, c.ServiceID); ok && view.ID.May(aclrules.Service, s.Service, aclrules.Read) {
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
		request.WithMeshFields(&found)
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
func writeTxn(w http.ResponseWriter, res *kv.TxnResult, p *request.Params, complete func(*api.HealthCheck)) error {
	const fieldBytes = 128 // the JSON of a usual entry without its key and value
	size := fieldBytes
	for i := range res.Entries {
		size += len(res.Entries[i].Key) + base64.StdEncoding.EncodedLen(len(res.Entries[i].Value)) + fieldBytes
	}
	admission.BeginSend(w, size)
	defer admission.EndSend(w)
	b := append(make([]byte, 0, size), `{"Results":`...) // growing by steps would copy large values several times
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
		request.WriteJSONBytes(w, append(b, "null}"...), p.Pretty)
		return nil
	}
	for i, e := range res.Errors {
		b = append(b, "[,"[min(i, 1)])
		b = strconv.AppendInt(append(b, `{"OpIndex":`...), int64(e.Op), 10)
		b = append(appendJSONString(append(b, `,"What":`...), e.What), '}')
	}
	w.Header()["Content-Type"] = request.JSONType
	w.WriteHeader(http.StatusConflict)
	request.WriteJSONBytes(w, append(b, "]}"...), p.Pretty)
	return nil
}
