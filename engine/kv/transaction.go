// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// Verb is the action of a transaction operation. The values are stored on disk and are part of the wire protocol, so
// never renumber one.
type Verb byte

const (
	VerbSet            Verb = 1
	VerbCAS            Verb = 2  // sets if the key's ModifyIndex is Index
	VerbLock           Verb = 3  // as OpLock
	VerbUnlock         Verb = 4  // as OpUnlock
	VerbGet            Verb = 5  // fails if the key is missing
	VerbGetOrEmpty     Verb = 6  // returns only the name if the key is missing
	VerbGetTree        Verb = 7  // all keys under a prefix
	VerbCheckIndex     Verb = 8  // fails if the key's ModifyIndex is not Index
	VerbCheckSession   Verb = 9  // fails if the key is not held by Session
	VerbCheckNotExists Verb = 10 // fails if the key exists
	VerbDelete         Verb = 11
	VerbDeleteTree     Verb = 12
	VerbDeleteCAS      Verb = 13 // deletes if the key's ModifyIndex is Index; succeeds if it is missing

	lastKeyVerb = VerbDeleteCAS

	// The catalog verbs (catalog.go) are not valid in OpTxn and QueryTxn. The CAS verbs set or delete a row if its
	// ModifyIndex is Index. A CAS with Index 0 sets a row only if it does not exist.
	VerbSetNode          Verb = 14
	VerbCASNode          Verb = 15
	VerbDeleteNode       Verb = 16 // with its services, checks and sessions
	VerbDeleteCASNode    Verb = 17
	VerbGetNode          Verb = 18
	VerbSetService       Verb = 19
	VerbCASService       Verb = 20
	VerbDeleteService    Verb = 21 // with its checks
	VerbDeleteCASService Verb = 22
	VerbGetService       Verb = 23
	VerbSetCheck         Verb = 24
	VerbCASCheck         Verb = 25
	VerbDeleteCheck      Verb = 26
	VerbDeleteCASCheck   Verb = 27
	VerbGetCheck         Verb = 28

	lastCatalogVerb = VerbGetCheck

	// The object verbs are valid only in OpObjects. The methods of ObjectTable create them.
	VerbSetACL   Verb = 29
	VerbSetQuery Verb = 34

	maxVerb = VerbSetQuery + acts - 1
)

// verbs are Consul's names.
var verbs = [...]string{VerbSet: "set", VerbCAS: "cas", VerbLock: "lock", VerbUnlock: "unlock", VerbGet: "get", VerbGetOrEmpty: "get-or-empty",
	VerbGetTree: "get-tree", VerbCheckIndex: "check-index", VerbCheckSession: "check-session", VerbCheckNotExists: "check-not-exists",
	VerbDelete: "delete", VerbDeleteTree: "delete-tree", VerbDeleteCAS: "delete-cas"}

var actionNames = [...]string{actSet: "set", actCAS: "cas", actDelete: "delete", actDeleteCAS: "delete-cas", actGet: "get"}

func (v Verb) String() string {
	if v == 0 || v > maxVerb {
		return fmt.Sprintf("verb(%d)", byte(v))
	}
	if t, act, ok := v.catalog(); ok {
		return actionNames[act] + " " + [...]string{tableNodes: "node", tableServices: "service", tableChecks: "check", tableACL: "acl", tableQueries: "query"}[t]
	}
	return verbs[v]
}

// VerbOf returns the key verb with the given name, or 0 if it is unknown.
func VerbOf(name string) Verb {
	for v := VerbSet; v <= lastKeyVerb; v++ {
		if verbs[v] == name {
			return v
		}
	}
	return 0
}

// CatalogVerb returns the verb with the given name for one table, or 0 if it is unknown. among selects the table:
// VerbSetNode, VerbSetService or VerbSetCheck.
func CatalogVerb(among Verb, name string) Verb {
	for act, is := range actionNames {
		if is == name {
			return among + Verb(act)
		}
	}
	return 0
}

// Writes reports whether the verb may change the state. A transaction without such a verb is a read.
func (v Verb) Writes() bool {
	_, act, _ := v.catalog()
	return v <= VerbUnlock || v >= VerbDelete && act != actGet
}

// Limits on a transaction.
const (
	MaxTxnOps = 128
	// MaxTxnAnswer limits the total bytes of keys and values that one transaction may read.
	MaxTxnAnswer = 4 << 20
)

// TxnOp is one operation of a transaction.
type TxnOp struct {
	Verb    Verb
	Key     string
	Value   []byte
	Flags   uint64
	Index   uint64
	Session string
}

// A TxnResult is the outcome of a transaction. If it was applied, Entries holds the results in the order of the
// operations. Otherwise Errors holds the failures.
type TxnResult struct {
	Entries []Entry // entries of writing verbs omit the value
	Errors  []TxnError
}

// A TxnError describes a failed operation.
type TxnError struct {
	Op   int // index of the operation
	What string
}

// AppendTxn appends operations in the encoding of OpTxn and QueryTxn. Each operation is:
//
//	1 verb │ str key │ str value │ uv flags │ uv index │ str session
func AppendTxn(dst []byte, ops []TxnOp) []byte {
	const numberBytes = 16 // of a usual operation
	size := 0
	for i := range ops {
		size += len(ops[i].Key) + len(ops[i].Value) + len(ops[i].Session) + numberBytes
	}
	dst = slices.Grow(dst, size) // growing by steps would copy the values several times
	for i := range ops {
		o := &ops[i]
		dst = wire.AppendString(append(dst, byte(o.Verb)), o.Key)
		dst = wire.AppendString(dst, o.Value)
		dst = binary.AppendUvarint(dst, o.Flags)
		dst = binary.AppendUvarint(dst, o.Index)
		dst = wire.AppendString(dst, o.Session)
	}
	return dst
}

// A txnOp is a decoded operation whose fields alias the command.
type txnOp struct {
	verb                Verb
	key, value, session []byte
	flags, index        uint64
}

func readTxnOp(r *wire.Reader) txnOp {
	return txnOp{verb: Verb(r.Byte()), key: r.Bytes(), value: r.Bytes(), flags: r.Uvarint(), index: r.Uvarint(), session: r.Bytes()}
}

// checkTxn rejects malformed operations, and verbs above last. It returns their number, and whether any is about keys.
func checkTxn(b []byte, last Verb) (n int, keys bool, err error) {
	r := wire.Reader{Rest: b}
	for ; len(r.Rest) > 0; n++ {
		o := readTxnOp(&r)
		if !r.Failed && (o.verb == 0 || o.verb > last) {
			return 0, false, fmt.Errorf("%w: unknown verb %d", ErrVersion, o.verb)
		}
		if t, act, ok := o.verb.catalog(); ok && (act == actSet || act == actCAS) {
			if _, ok := decodeCatalogRow(t, o.value); !ok {
				r.Fail()
			}
		}
		keys = keys || o.verb <= lastKeyVerb
	}
	if r.Failed {
		return 0, false, fmt.Errorf("%w: malformed transaction", ErrCorrupt)
	}
	return n, keys, nil
}

// decodeTxn decodes the operations that checkTxn accepts.
func decodeTxn(b []byte, last Verb) ([]txnOp, error) {
	n, _, err := checkTxn(b, last)
	if err != nil {
		return nil, err
	}
	r := wire.Reader{Rest: b}
	ops := make([]txnOp, n)
	for i := range ops {
		ops[i] = readTxnOp(&r)
	}
	return ops, nil
}

func (c *Command) validateTxn() error { return c.validateOps(MaxValueBytes) }

// validateOps checks the operations of a transaction, with a limit for each value.
func (c *Command) validateOps(limit int) error {
	ops, err := decodeTxn(c.Value, c.Op.lastVerb())
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	case len(ops) == 0 || len(ops) > MaxTxnOps:
		return fmt.Errorf("%w: a transaction must have 1 to %d operations, not %d", ErrInvalid, MaxTxnOps, len(ops))
	}
	for i, o := range ops {
		switch {
		case len(o.key) > MaxKeyBytes:
			return fmt.Errorf("%w: the key of operation %d is %d bytes long, the limit is %d: use a shorter key", ErrInvalid, i, len(o.key), MaxKeyBytes)
		case len(o.key) == 0 && o.verb != VerbGetTree && o.verb != VerbDeleteTree:
			return fmt.Errorf("%w: operation %d, %v, needs a key", ErrInvalid, i, o.verb)
		case len(o.value) > limit:
			return fmt.Errorf("%w: the value of operation %d has %d bytes, the limit is %d", ErrInvalid, i, len(o.value), limit)
		}
	}
	return nil
}

// transact applies a transaction atomically, at a single index. The encoded TxnResult is returned in res.Message.
func (t *txn) transact(f *frame, res *Result) {
	t.seconds = f.flags
	done, ok := t.attempt(f.value)
	res.OK = ok
	if f.op == OpTxn || len(done.Entries)+len(done.Errors) > 0 {
		res.Message = string(AppendTxnResult(nil, &done))
	}
}

// lastVerb returns the highest verb that the operation permits.
func (o Op) lastVerb() Verb {
	switch o {
	case OpObjects:
		return maxVerb
	case OpCatalog:
		return lastCatalogVerb
	}
	return lastKeyVerb
}

// hasTxn reports whether the operation's value holds transaction operations.
func (o Op) hasTxn() bool { return o == OpTxn || o == OpCatalog || o == OpObjects }

// attempt applies the operations to a copy of t, and adopts the copy if all succeed. Each operation sees the effects of
// the earlier ones. All are tried, so that every error is reported.
func (t *txn) attempt(ops []byte) (TxnResult, bool) {
	return t.execute(ops, txnRun{left: MaxTxnAnswer, skips: t.level >= formatlevel.V10})
}

// execute implements attempt, with the options in run.
func (t *txn) execute(ops []byte, run txnRun) (TxnResult, bool) {
	all, err := decodeTxn(ops, maxVerb)
	if err != nil { // unreachable: validated when the entry was decoded
		return TxnResult{Errors: []TxnError{{What: err.Error()}}}, false
	}
	try := t.copy()
	run.t = try
	for i := range all {
		if why := run.do(&all[i]); why != "" {
			run.result.Errors = append(run.result.Errors, TxnError{Op: i, What: why})
		}
	}
	if len(run.result.Errors) > 0 {
		run.result.Entries = nil
		return run.result, false
	}
	*t = *try
	return run.result, true
}

// copy returns a transaction that continues from t without affecting it.
func (t *txn) copy() *txn {
	t.tree.Freeze()
	t.links.tree.Freeze()
	next := *t
	for i := range next.tables {
		next.tables[i].fork()
	}
	next.held.fork()
	next.catalogAt = t.nextCatalogIndex()
	return &next
}

// A txnRun executes the operations of one transaction.
type txnRun struct {
	t       *txn
	left    int  // remaining bytes that reads may return
	skips   bool // VerbGetTree obeys TxnOp.Skip
	result  TxnResult
	checked [][]byte // the keys of VerbCheckSession so far
}

// do executes one operation. It returns Consul's error text, or "" on success.
func (r *txnRun) do(o *txnOp) (why string) {
	t := r.t
	if table, act, ok := o.verb.catalog(); ok {
		return r.doRow(o, table, act)
	}
	it, exists := t.tree.Get(o.key)
	switch o.verb {
	case VerbSet:
		t.put(o.key, o.value, o.flags)
	case VerbCAS:
		if exists != (o.index != 0) || exists && t.of(it.Modify) != o.index {
			return fmt.Sprintf("failed to set key %q, index is stale", o.key)
		}
		t.put(o.key, o.value, o.flags)
	case VerbLock:
		if t.delayed(o.key) {
			return fmt.Sprintf("failed to lock key %q due to lock delay", o.key)
		}
		ok, why := t.lock(o.key, o.value, o.flags, o.session)
		if why != "" {
			return why
		}
		if !ok {
			return fmt.Sprintf("failed to lock key %q, lock is already held", o.key)
		}
	case VerbUnlock:
		if !t.unlock(o.key, o.value, o.flags, o.session) {
			return fmt.Sprintf("failed to unlock key %q, lock isn't held, or is held by another session", o.key)
		}
	case VerbDelete:
		r.delete(o.key)
		return ""
	case VerbDeleteTree:
		t.deleteTree(o.key)
		return ""
	case VerbDeleteCAS:
		if exists && t.of(it.Modify) != o.index {
			return fmt.Sprintf("failed to delete key %q, index is stale", o.key)
		}
		r.delete(o.key)
		return ""
	case VerbGetTree:
		return r.tree(o)
	case VerbCheckSession:
		r.checked = append(r.checked, o.key)
		return r.check(o, it, exists)
	default:
		return r.check(o, it, exists)
	}
	it, _ = t.tree.Get(o.key)
	r.add(it, false)
	return ""
}

// delete deletes a key. A transaction that has named the key's holder releases the lock, so it leaves no notice of a loss.
func (r *txnRun) delete(key []byte) {
	before := len(r.t.notices)
	r.t.delete(key)
	if len(r.t.notices) > before && slices.ContainsFunc(r.checked, func(held []byte) bool { return slices.Equal(held, key) }) {
		r.t.notices = r.t.notices[:before]
	}
}

// check executes the verbs that read or test one key.
func (r *txnRun) check(o *txnOp, it btree.Item, exists bool) string {
	t := r.t
	switch {
	case o.verb == VerbCheckNotExists && exists:
		return fmt.Sprintf("key %q exists", o.key)
	case o.verb == VerbCheckNotExists:
		return ""
	case o.verb == VerbGetOrEmpty && !exists:
		r.result.Entries = append(r.result.Entries, Entry{Key: string(o.key)})
		return ""
	case o.verb == VerbGet && !exists:
		return fmt.Sprintf("key %q doesn't exist", o.key)
	case o.verb == VerbCheckIndex && !exists:
		return fmt.Sprintf("failed to check index, key %q doesn't exist", o.key)
	case o.verb == VerbCheckSession && !exists:
		return fmt.Sprintf("failed to check session, key %q doesn't exist", o.key)
	case o.verb == VerbCheckIndex && t.of(it.Modify) != o.index:
		return fmt.Sprintf("failed index check for key %q, current modify index %d != %d", o.key, t.of(it.Modify), o.index)
	case o.verb == VerbCheckSession && string(t.holder(o.key)) != string(o.session):
		return fmt.Sprintf("failed session check for key %q, current session %q != %q", o.key, t.holder(o.key), o.session)
	}
	return r.add(it, o.verb == VerbGet || o.verb == VerbGetOrEmpty)
}

func (r *txnRun) tree(o *txnOp) string {
	for it, skipped := range r.t.treeItems(o, r.skips) {
		if why := r.add(it, !skipped); why != "" {
			return why
		}
	}
	return ""
}

// add adds a key to the result.
func (r *txnRun) add(it btree.Item, value bool) string {
	e := r.t.entry(string(it.Key), it)
	if !value {
		e.Value = nil
	}
	if r.left -= len(e.Key) + len(e.Value); r.left < 0 {
		return fmt.Sprintf("the transaction reads more than %d bytes: read fewer keys per transaction", MaxTxnAnswer)
	}
	r.result.Entries = append(r.result.Entries, e)
	return ""
}

// readTxn evaluates QueryTxn. The value of the single entry is the encoded TxnResult.
func (v *state) readTxn(q Query) Answer {
	t := begin(v)
	done, ok := t.execute([]byte(q.Key), txnRun{left: MaxTxnAnswer, skips: true})
	return Answer{Found: ok, Index: v.lastChange(), Entries: []Entry{{Value: AppendTxnResult(nil, &done)}}}
}

// AppendTxnResult appends a result's encoding:
//
//	uv n │ entry … │ uv n │ uv op, str what … │ uv n │ uv entry, str session …
func AppendTxnResult(dst []byte, r *TxnResult) []byte {
	const numberBytes = 24 // of a usual entry
	size := 0
	for i := range r.Entries {
		size += len(r.Entries[i].Key) + len(r.Entries[i].Value) + numberBytes
	}
	dst = slices.Grow(dst, size) // growing by steps would copy large values several times
	dst = binary.AppendUvarint(dst, uint64(len(r.Entries)))
	for i := range r.Entries {
		dst = appendEntry(dst, &r.Entries[i])
	}
	dst = binary.AppendUvarint(dst, uint64(len(r.Errors)))
	for _, e := range r.Errors {
		dst = wire.AppendString(binary.AppendUvarint(dst, uint64(e.Op)), e.What)
	}
	return appendHolders(dst, r.Entries)
}

// DecodeTxnResult decodes the result of OpTxn, which is in the message, or of QueryTxn. Values alias b.
func DecodeTxnResult(b []byte) (TxnResult, error) {
	r := wire.Reader{Rest: b}
	var res TxnResult
	if len(b) == 0 { // an OpCatalog without entries or errors
		return res, nil
	}
	for range r.Count(6) {
		res.Entries = append(res.Entries, readEntry(&r))
	}
	for range r.Count(2) {
		op := r.Uvarint()
		if op > math.MaxInt32 {
			r.Fail()
			break
		}
		res.Errors = append(res.Errors, TxnError{Op: int(op), What: string(r.Bytes())})
	}
	readHolders(&r, res.Entries)
	if r.Failed || len(r.Rest) != 0 {
		return TxnResult{}, fmt.Errorf("%w: malformed transaction result", ErrCorrupt)
	}
	return res, nil
}

// appendHolders appends the sessions that hold the entries. Usually there are none.
func appendHolders(dst []byte, entries []Entry) []byte {
	n := 0
	for i := range entries {
		if entries[i].Session != "" {
			n++
		}
	}
	dst = binary.AppendUvarint(dst, uint64(n))
	for i := range entries {
		if s := entries[i].Session; s != "" {
			dst = wire.AppendString(binary.AppendUvarint(dst, uint64(i)), s)
		}
	}
	return dst
}

func readHolders(r *wire.Reader, entries []Entry) {
	next := uint64(0) // positions must increase, so that an answer has only one encoding
	for range r.Count(2) {
		i, s := r.Uvarint(), string(r.Bytes())
		if r.Failed || i < next || i >= uint64(len(entries)) || s == "" {
			r.Fail()
			return
		}
		entries[i].Session, next = s, i+1
	}
}
