// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
)

// Verb is the type of an operation in a transaction.
type Verb string

// The verbs have Consul's names. Each comment lists the fields that the verb needs besides Key.
const (
	VerbSet        Verb = "set"    // Value, Flags
	VerbCAS        Verb = "cas"    // like set, if the key's ModifyIndex is Index, or if Index is 0 and the key is missing
	VerbLock       Verb = "lock"   // like set, with Session
	VerbUnlock     Verb = "unlock" // like set, with Session
	VerbDelete     Verb = "delete"
	VerbDeleteCAS  Verb = "delete-cas"  // Index
	VerbDeleteTree Verb = "delete-tree" // Key is a prefix

	VerbGet        Verb = "get"
	VerbGetOrEmpty Verb = "get-or-empty" // a missing key is not an error
	VerbGetTree    Verb = "get-tree"     // Key is a prefix

	VerbCheckIndex     Verb = "check-index"   // Index
	VerbCheckSession   Verb = "check-session" // Session, which must hold the key
	VerbCheckNotExists Verb = "check-not-exists"
)

// writes reports whether the verb may modify data.
func (v Verb) writes() bool {
	return !slices.Contains([]Verb{VerbGet, VerbGetOrEmpty, VerbGetTree, VerbCheckIndex, VerbCheckSession, VerbCheckNotExists}, v)
}

// TxnOp is one operation of a transaction.
type TxnOp struct {
	Verb    Verb
	Key     string
	Value   []byte `json:",omitempty"`
	Flags   uint64 `json:",omitempty"`
	Index   uint64 `json:",omitempty"`
	Session string `json:",omitempty"`
}

// Limits of a transaction.
const (
	MaxTxnOps   = 128
	MaxTxnBytes = 512 << 10 // size of the JSON body, in which base64 makes values a third longer
)

// TxnError reports why a transaction was rolled back.
type TxnError struct {
	Errors []TxnOpError
}

// TxnOpError reports why one operation of a transaction failed.
type TxnOpError struct {
	OpIndex int // zero-based
	What    string
}

// Error lists the errors of all failed operations.
func (e *TxnError) Error() string {
	whats := make([]string, len(e.Errors))
	for i, o := range e.Errors {
		whats[i] = fmt.Sprintf("operation %d: %s", o.OpIndex, o.What)
	}
	return "the transaction was rolled back: " + strings.Join(whats, "; ")
}

// Txn applies the operations atomically and in order. If one fails, nothing is applied and the error is a *TxnError.
// Each operation sees the effects of earlier ones, and changed keys get the same ModifyIndex. The result holds the pairs
// that were read, and, without their values, those that were written or checked.
func (c *Client) Txn(ctx context.Context, ops []TxnOp, partition string) ([]KVPair, error) {
	type wrapped struct{ KV TxnOp }
	all := make([]wrapped, len(ops))
	for i, o := range ops {
		all[i].KV = o
	}
	body, err := json.Marshal(all)
	if err != nil {
		return nil, fmt.Errorf("api: transaction: %w", err)
	}
	reads := !slices.ContainsFunc(ops, func(o TxnOp) bool { return o.Verb.writes() })
	resp, err := c.do(ctx, request{method: http.MethodPut, path: "/v1/txn", query: partitionQuery(partition), body: body, idempotent: reads})
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // read-only
	refused := resp.StatusCode == http.StatusConflict && strings.HasPrefix(resp.Header.Get("Content-Type"), "application/json")
	if resp.StatusCode != http.StatusOK && !refused {
		return nil, newError(resp.Request, resp)
	}
	var answer struct {
		Results []struct{ KV KVPair }
		Errors  []TxnOpError
	}
	text, err := io.ReadAll(resp.Body)
	if err == nil {
		err = json.Unmarshal(text, &answer)
	}
	switch {
	case refused && err == nil:
		return nil, &TxnError{Errors: answer.Errors}
	case refused:
		return nil, fmt.Errorf("the transaction was refused, and its errors could not be read: %w", err)
	case err != nil && !reads:
		return nil, fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	case err != nil:
		return nil, fmt.Errorf("the response to the transaction was not received: %w", err)
	}
	pairs := make([]KVPair, len(answer.Results))
	for i, r := range answer.Results {
		pairs[i] = r.KV
	}
	return pairs, nil
}
