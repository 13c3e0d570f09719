// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Consul accepts transactions of 64 operations and 512 KiB of JSON.
const (
	txnOps   = 64
	txnBytes = 256 << 10
	// maxTxnValue is the size of the largest value that is written in a transaction.
	maxTxnValue = txnBytes / 2
)

// A kvOp is an operation of a transaction.
type kvOp struct {
	Verb, Key string
	Value     []byte `json:",omitempty"`
	Flags     uint64 `json:",omitempty"`
	Index     uint64 `json:",omitempty"`
	Session   string `json:",omitempty"`
}

// A keyWrite is the operations that change one key. It is never split between transactions.
type keyWrite []kvOp

func (w keyWrite) bytes() (n int) {
	for i := range w {
		n += 6*len(w[i].Key) + len(w[i].Value)*4/3
	}
	return n
}

// A keyVersion is the state of a key on which a write depends.
type keyVersion struct {
	index   uint64 // 0 if the key is missing
	session string
}

// check returns the operation that fails unless the key has the version.
func (v keyVersion) check(name string) kvOp {
	if v.index == 0 {
		return kvOp{Verb: "check-not-exists", Key: name}
	}
	return kvOp{Verb: "check-index", Key: name, Index: v.index}
}

// writeKeys writes and deletes keys, whatever their state.
func (c *consul) writeKeys(ctx context.Context, changes *migrateproto.Changes) error {
	var writes []keyWrite
	for _, name := range changes.DeleteKeys {
		writes = append(writes, keyWrite{{Verb: "delete", Key: string(name)}})
	}
	for i := range changes.Keys {
		k := &changes.Keys[i]
		if len(k.Value) <= maxTxnValue {
			writes = append(writes, keyWrite{{Verb: "set", Key: string(k.Name), Value: k.Value, Flags: k.Flags}})
		} else if _, err := c.putKey(ctx, k, url.Values{}); err != nil {
			return err
		}
	}
	for _, txn := range transactions(writes) {
		if err := c.transact(ctx, txn); err != nil {
			return err
		}
	}
	return nil
}

// swapKeys is like writeKeys, but changes only the keys that still have their version. It returns the names of the others.
func (c *consul) swapKeys(ctx context.Context, changes *migrateproto.Changes, versionOf func(name string) keyVersion) (refused []string, _ error) {
	var writes []keyWrite
	for _, key := range changes.DeleteKeys {
		name := string(key)
		writes = append(writes, keyWrite{versionOf(name).check(name), {Verb: "delete", Key: name}})
	}
	for i := range changes.Keys {
		k := &changes.Keys[i]
		name := string(k.Name)
		switch v := versionOf(name); {
		case len(k.Value) > maxTxnValue:
			done, err := c.putKey(ctx, k, url.Values{"cas": {strconv.FormatUint(v.index, 10)}})
			if err != nil {
				return nil, err
			}
			if !done {
				refused = append(refused, name)
			}
		case v.session != "": // any other write would reset its LockIndex, by which a lock is recognized once its session has ended
			writes = append(writes, keyWrite{v.check(name), {Verb: "lock", Key: name, Value: k.Value, Flags: k.Flags, Session: v.session}})
		default:
			writes = append(writes, keyWrite{{Verb: "cas", Key: name, Value: k.Value, Flags: k.Flags, Index: v.index}})
		}
	}
	for _, txn := range transactions(writes) {
		some, err := c.transactEach(ctx, txn)
		if err != nil {
			return nil, err
		}
		refused = append(refused, some...)
	}
	return refused, nil
}

// putKey writes a key without a transaction, and reports whether the conditions in query have held.
func (c *consul) putKey(ctx context.Context, k *migrateproto.Key, query url.Values) (done bool, err error) {
	query.Set("flags", strconv.FormatUint(k.Flags, 10))
	_, err = c.do(ctx, request{method: http.MethodPut, path: "/v1/kv/" + string(k.Name), query: query.Encode(), body: k.Value}, into(&done))
	return done, err
}

// transactions groups writes within Consul's limits.
func transactions(writes []keyWrite) (all [][]keyWrite) {
	start, ops, size := 0, 0, 0
	for i, w := range writes {
		if i > start && (ops+len(w) > txnOps || size >= txnBytes) {
			all = append(all, writes[start:i])
			start, ops, size = i, 0, 0
		}
		ops += len(w)
		size += w.bytes()
	}
	if start < len(writes) {
		all = append(all, writes[start:])
	}
	return all
}

// transact applies all writes or none. The error of a failed condition has the status 409.
func (c *consul) transact(ctx context.Context, writes []keyWrite) error {
	var txn []struct{ KV kvOp }
	for _, w := range writes {
		for _, op := range w {
			txn = append(txn, struct{ KV kvOp }{op})
		}
	}
	return c.send(ctx, http.MethodPut, "/v1/txn", txn, nil)
}

// transactEach applies the writes whose conditions hold, and returns the keys of the others. It finds them by bisection.
func (c *consul) transactEach(ctx context.Context, writes []keyWrite) (refused []string, _ error) {
	err := c.transact(ctx, writes)
	switch {
	case !hasStatus(err, http.StatusConflict):
		return nil, err
	case len(writes) == 1:
		return []string{writes[0][0].Key}, nil
	}
	for _, half := range [][]keyWrite{writes[:len(writes)/2], writes[len(writes)/2:]} {
		some, err := c.transactEach(ctx, half)
		if err != nil {
			return nil, err
		}
		refused = append(refused, some...)
	}
	return refused, nil
}
