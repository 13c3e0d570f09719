// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

// KeepACLs in the Flags of an OpSwitch keeps the current tokens, policies and roles instead of
// restoring those of the load. It needs level 6.
const KeepACLs = 1

// BootstrapName is the ACL object that records that the ACL system was bootstrapped.
const BootstrapName = "bootstrap"

// keepBootstrap carries the bootstrap record over a restore. Without it, any client could
// create a management token.
func (t *txn) keepBootstrap(old *view, index uint64) {
	name := []byte(BootstrapName)
	if r := old.tables[tableACL].get(name); r != nil && t.tables[tableACL].get(name) == nil {
		t.tables[tableACL].put(name, r.value, index)
	}
}

// ExportBootstrap returns the bootstrap record encoded for OpLoad, or nil if the ACL system was
// never bootstrapped. Below level 6 OpSwitch drops the record unless the load contains it.
func (m *StateMachine) ExportBootstrap() []byte {
	name := []byte(BootstrapName)
	r := m.view.Load().tables[tableACL].get(name)
	if r == nil {
		return nil
	}
	return appendString(nil, item{value: appendRow(nil, tableACL, name, r)}.append(nil))
}

// IsBootstrap reports whether an entry returned by ExportedReader is the bootstrap record.
func IsBootstrap(e *Entry) bool {
	if e.Key != "" {
		return false
	}
	t, name, _, err := (&reader{b: e.Value}).row()
	return err == nil && t == tableACL && string(name) == BootstrapName
}
