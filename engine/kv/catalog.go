// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// The catalog consists of three tables: nodes, their services, and the checks of both. A fourth table records when
// query results last changed. The catalog has its own index, so that health changes do not advance the index that
// clients of keys see. Names are case-insensitive.
//
//	table     name of a row       value
//	nodes     node                str id │ JSON of api.Node
//	services  node 0 service id   str service name │ JSON of api.NodeService
//	checks    node 0 check id     str service id │ 1 status │ JSON of api.HealthCheck
//	news      1 query kind, name  empty; its ModifyIndex is when that query's result last changed
//
// Applying a command never parses the JSON. It is stored as the registering node encoded it, so that servers of
// different versions have the same bytes. The fields that replicas base decisions on precede the JSON. Only the
// index for readers (catalog_index.go) looks inside it. A check also gets the time of its last change (catalog_time.go).

// maxCatalogBytes limits the JSON of a node, service or check.
const maxCatalogBytes = 64 << 10

// Actions of a transaction on a row of the catalog, in the order of their verbs.
const (
	actSet = iota
	actCAS
	actDelete
	actDeleteCAS
	actGet
	acts
)

// catalog returns the verb's table and action. ok is false for a verb that operates on keys.
func (v Verb) catalog() (t tableID, act int, ok bool) {
	if v < VerbSetNode || v > maxVerb {
		return noTable, 0, false
	}
	n := int(v - VerbSetNode)
	return catalogTables[n/acts], n % acts, true
}

// catalogTables are the tables in the order of their verbs.
var catalogTables = [...]tableID{tableNodes, tableServices, tableChecks, tableACL, tableQueries}

// Flags of operations on the catalog.
const (
	flagIfNew  = 1 // set a node only if none has that name
	flagAnswer = 2 // include the row in the result
)

// catalogName returns the row name of a node or, if id is not empty, of one of its services or checks.
func catalogName(node, id string) string {
	if id == "" {
		return lower(node)
	}
	return lower(node) + "\x00" + lower(id)
}

// lower converts only ASCII letters to lower case. Other case mappings depend on the Unicode version, which may differ
// between servers.
func lower[S string | []byte](s S) string {
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return string(b)
}

var statuses = [...]string{api.HealthPassing, api.HealthWarning, api.HealthCritical}

const statusCritical = 2

func statusOf(s string) (byte, error) {
	if s == "" {
		return statusCritical, nil
	}
	for i, name := range statuses {
		if s == name {
			return byte(i), nil
		}
	}
	return 0, fmt.Errorf("%w: a check's status must be passing, warning or critical, not %q", ErrInvalid, s)
}

// A catalogRow is a decoded row of the catalog or of an object table.
type catalogRow struct {
	ref     []byte // a node's ID, a service's name, a check's service ID, or an object's alias
	status  byte   // checks only
	session []byte // objects only
	json    []byte
}

func decodeCatalogRow(t tableID, b []byte) (catalogRow, bool) {
	r := wire.Reader{Rest: b}
	row := catalogRow{ref: r.Bytes()}
	switch t {
	case tableChecks:
		row.status = r.Byte()
	case tableACL, tableQueries:
		row.session = r.Bytes()
	}
	row.json = r.Rest
	return row, !r.Failed && row.status <= statusCritical && len(row.json) > 0
}

// rowOf decodes a stored row. The row was validated before it was stored.
func rowOf(t tableID, r *row) catalogRow {
	row, _ := decodeCatalogRow(t, r.value)
	return row
}

func marshalRow(dst []byte, v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if b.Len() > maxCatalogBytes {
		return nil, fmt.Errorf("%w: a node, service or check has %d bytes, the limit is %d: shorten its tags, meta, notes and output", ErrInvalid, b.Len(), maxCatalogBytes)
	}
	return append(dst, bytes.TrimSpace(b.Bytes())...), nil
}

func checkNames(what string, names ...string) error {
	for _, n := range names {
		if n == "" || len(n) > MaxKeyBytes/2-1 || strings.ContainsRune(n, 0) {
			return fmt.Errorf("%w: %.100q is not a valid name for a %s: it must have 1 to %d bytes and no NUL byte", ErrInvalid, n, what, MaxKeyBytes/2-1)
		}
	}
	return nil
}

// NodeOp returns an operation on a node. VerbCASNode and VerbDeleteCASNode compare index.
func NodeOp(v Verb, n api.Node, index uint64) (TxnOp, error) {
	if err := checkNames("node", n.Node); err != nil {
		return TxnOp{}, err
	}
	n.CreateIndex, n.ModifyIndex = 0, 0
	value, err := marshalRow(wire.AppendString(nil, lower(n.ID)), n)
	return TxnOp{Verb: v, Key: catalogName(n.Node, ""), Value: value, Index: index, Flags: flagAnswer}.withoutUnusedValue(), err
}

// ServiceOp returns an operation on a service of a node.
func ServiceOp(v Verb, node string, s api.NodeService, index uint64) (TxnOp, error) {
	err := checkNames("service or its node", node, s.ID)
	if err == nil && v != VerbDeleteService && v != VerbDeleteCASService && v != VerbGetService {
		err = checkNames("service", s.Service)
	}
	if err != nil {
		return TxnOp{}, err
	}
	s.CreateIndex, s.ModifyIndex = 0, 0
	if s.Tags == nil {
		s.Tags = []string{}
	}
	if s.Meta == nil {
		s.Meta = map[string]string{}
	}
	if s.Weights == (api.Weights{}) {
		s.Weights = api.Weights{Passing: 1, Warning: 1}
	}
	value, err := marshalRow(wire.AppendString(nil, lower(s.Service)), s)
	return TxnOp{Verb: v, Key: catalogName(node, s.ID), Value: value, Index: index, Flags: flagAnswer}.withoutUnusedValue(), err
}

// CheckOp returns an operation on a check. A check without a status is critical.
func CheckOp(v Verb, c api.HealthCheck, index uint64) (TxnOp, error) {
	err := checkNames("check or its node", c.Node, c.CheckID)
	if err == nil && c.ServiceID != "" {
		err = checkNames("service", c.ServiceID)
	}
	if err != nil {
		return TxnOp{}, err
	}
	status, err := statusOf(c.Status)
	if err != nil {
		return TxnOp{}, err
	}
	c.Status, c.CreateIndex, c.ModifyIndex, c.StatusChangedAt = statuses[status], 0, 0, time.Time{}
	c.ServiceName, c.ServiceTags = "", []string{} // reads fill these in from the service
	if len(c.Definition) == 0 || string(c.Definition) == "null" {
		c.Definition = json.RawMessage("{}")
	}
	value, err := marshalRow(append(wire.AppendString(nil, lower(c.ServiceID)), status), c)
	return TxnOp{Verb: v, Key: catalogName(c.Node, c.CheckID), Value: value, Index: index, Flags: flagAnswer}.withoutUnusedValue(), err
}

// withoutUnusedValue returns the operation without its value, unless the verb needs one.
func (o TxnOp) withoutUnusedValue() TxnOp {
	if _, act, _ := o.Verb.catalog(); act != actSet && act != actCAS {
		o.Value = nil
	}
	return o
}

// Register returns the command for a registration. The caller must have set r.Datacenter.
func Register(r *api.CatalogRegistration) (Command, error) { return register(r, VerbSetNode, 0) }

// RegisterCAS is Register for a registration that is derived from the node's entry. The whole command is refused unless
// that entry's ModifyIndex is still index, which is 0 for a missing node.
func RegisterCAS(r *api.CatalogRegistration, index uint64) (Command, error) {
	return register(r, VerbCASNode, index)
}

func register(r *api.CatalogRegistration, v Verb, index uint64) (Command, error) {
	n := api.Node{ID: r.ID, Node: r.Node, Address: r.Address, Datacenter: r.Datacenter, TaggedAddresses: r.TaggedAddresses, Meta: r.NodeMeta, Locality: r.Locality}
	var b batchOfRows
	op, err := NodeOp(v, n, index)
	if r.SkipNodeUpdate {
		op.Flags = flagIfNew | flagAnswer
	}
	b.add(op, err)
	if r.Service != nil {
		s := *r.Service
		if s.ID == "" {
			s.ID = s.Service
		}
		b.add(ServiceOp(VerbSetService, r.Node, s, 0))
	}
	checks := r.Checks
	if r.Check != nil {
		checks = append(checks[:len(checks):len(checks)], *r.Check)
	}
	for _, c := range checks {
		if c.Node == "" {
			c.Node = r.Node
		}
		if c.CheckID == "" {
			c.CheckID = c.Name
		}
		if lower(c.Node) != lower(r.Node) {
			return Command{}, fmt.Errorf("%w: Node '%s' for check '%s' doesn't match register request node '%s'", ErrInvalid, c.Node, c.CheckID, r.Node)
		}
		b.add(CheckOp(VerbSetCheck, c, 0))
	}
	return b.command()
}

// Deregister returns the command for a deregistration.
func Deregister(d *api.CatalogDeregistration) (Command, error) {
	var b batchOfRows
	switch {
	case d.ServiceID != "":
		b.add(ServiceOp(VerbDeleteService, d.Node, api.NodeService{ID: d.ServiceID}, 0))
	case d.CheckID != "":
		b.add(CheckOp(VerbDeleteCheck, api.HealthCheck{Node: d.Node, CheckID: d.CheckID}, 0))
	default:
		b.add(NodeOp(VerbDeleteNode, api.Node{Node: d.Node}, 0))
	}
	return b.command()
}

// Refused returns the reason why an OpCatalog or OpObjects was rejected, or nil if it was applied.
func (r *Result) Refused() error {
	if r.OK {
		return nil
	}
	done, err := DecodeTxnResult([]byte(r.Message))
	if err != nil || len(done.Errors) == 0 {
		return fmt.Errorf("the catalog was not changed: %q", r.Message)
	}
	switch what := done.Errors[0].What; what {
	case AliasTaken:
		return ErrAliasTaken
	case UnknownSession:
		return ErrUnknownSession
	default:
		return errors.New(what)
	}
}

// Changes reports whether an OpCatalog would change the current state or fail.
func (m *StateMachine) Changes(c *Command) bool {
	t := begin(m.state.Load())
	was := t.news().changed
	_, ok := t.attempt(c.Value)
	return !ok || t.news().changed != was
}

// batchOfRows collects operations whose results are not needed.
type batchOfRows struct {
	ops []TxnOp
	err error // the first error
}

func (b *batchOfRows) add(op TxnOp, err error) {
	if b.err == nil {
		b.err = err
	}
	op.Flags &^= flagAnswer
	b.ops = append(b.ops, op)
}

func (b *batchOfRows) command() (Command, error) {
	c := Command{Op: OpCatalog, Value: AppendTxn(nil, b.ops)}
	if b.err == nil {
		b.err = c.Validate()
	}
	return c, b.err
}
