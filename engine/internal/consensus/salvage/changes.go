// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package salvage

import (
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A Change is a write to a key, an ACL object or a setting that the archive omits. A conditional one may have failed.
type Change struct {
	Entry uint64
	Op    string
	// Name is a key, a prefix, a setting, or an ACL object such as token/ACCESSOR.
	Name string
	// ACL means that it affects who has access.
	ACL bool `json:",omitempty"`
}

// changesOf lists the changes of a log entry. It ignores sessions, the catalog and prepared queries.
func changesOf(entry uint64, data []byte) ([]Change, error) {
	commands, err := kv.DecodeBatch(data)
	if err != nil {
		return nil, err
	}
	var all []Change
	add := func(op, name string, acl bool) { all = append(all, Change{Entry: entry, Op: op, Name: name, ACL: acl}) }
	for _, c := range commands {
		switch c.Op {
		case kv.OpPut, kv.OpCAS, kv.OpDelete, kv.OpDeleteCAS, kv.OpDeleteTree, kv.OpLock, kv.OpUnlock, kv.OpRestoreKeys:
			add(c.Op.String(), c.Key, false)
		case kv.OpStage, kv.OpRevert:
			r, _ := c.Revert() // DecodeBatch has validated it
			for _, e := range r.Edits {
				add(c.Op.String(), string(e.Key), false)
			}
			if c.Op == kv.OpRevert && r.Stage != "" {
				add(c.Op.String(), "", false)
			}
		case kv.OpSwitch:
			add("restore-snapshot", "", true)
		case kv.OpSettings:
			for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
				add(c.Op.String(), name, strings.HasPrefix(name, settings.ACLPrefix))
			}
		}
		if !c.HasTxn() {
			continue
		}
		ops, err := kv.TxnOps(c.Value)
		if err != nil {
			return nil, err
		}
		for _, o := range ops {
			table := o.About().Table
			if o.Verb.Writes() && (table == kv.KeyVerb || table == kv.VerbSetACL) {
				add(o.Verb.String(), o.Key, table == kv.VerbSetACL)
			}
		}
	}
	return all, nil
}
