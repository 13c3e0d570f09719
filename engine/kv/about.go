// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "github.com/holdfastdb/terraform-provider-holdfast/engine/api"

// TxnOps are the operations of a command whose value AppendTxn made.
func TxnOps(b []byte) ([]TxnOp, error) {
	all, err := decodeTxn(b, maxVerb)
	if err != nil {
		return nil, err
	}
	ops := make([]TxnOp, 0, len(all))
	for _, o := range all {
		ops = append(ops, TxnOp{o.verb, string(o.key), o.value, o.flags, o.index, string(o.session)})
	}
	return ops, nil
}

// HasTxn tells whether a command's value is operations.
func (c *Command) HasTxn() bool { return c.Op.hasTxn() }

// About is what an operation is about.
type About struct {
	// Table is KeyVerb, or the verb that sets what the operation is about: VerbSetNode, VerbSetService, VerbSetCheck, VerbSetACL or
	// VerbSetQuery.
	Table Verb
	// Node and ID are those of a node, a service or a check, in lower case.
	Node, ID string
	// Next is what an operation on the catalog writes: an api.Node, api.NodeService or api.HealthCheck; nil where it writes nothing.
	Next any
	// Alias and JSON are those of the object that it writes.
	Alias string
	JSON  []byte
	// IfNew: what is there already stays as it is.
	IfNew bool
}

// KeyVerb stands for all verbs about keys.
const KeyVerb = VerbSet

// About tells what an operation is about, for who decides whether it may be done.
func (o *TxnOp) About() About {
	table, act, ok := o.Verb.catalog()
	if !ok {
		return About{Table: KeyVerb}
	}
	a := About{Table: VerbSetNode + (o.Verb-VerbSetNode)/acts*acts, IfNew: o.Flags&flagIfNew != 0}
	if table > tableNews {
		next, _ := decodeCatalogRow(table, o.Value) // it was checked with the operation
		a.Alias, a.JSON = string(next.ref), next.json
		return a
	}
	node, id := splitName([]byte(o.Key))
	a.Node, a.ID = string(node), string(id)
	if act != actSet && act != actCAS {
		return a
	}
	is := &row{value: o.Value}
	switch table {
	case tableNodes:
		a.Next = decode[api.Node](table, is)
	case tableServices:
		a.Next = decode[api.NodeService](table, is)
	case tableChecks:
		a.Next = decode[api.HealthCheck](table, is)
	}
	return a
}
