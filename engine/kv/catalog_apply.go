// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func (v *state) news() *table { return &v.tables[tableNews] }

// nextCatalogIndex returns the catalog index of the next change. The first is 2, because an empty catalog reports 1 and clients
// block on that.
func (v *state) nextCatalogIndex() uint64 { return max(v.news().changed, 1) + 1 }

// splitName splits the row name of a service or check.
func splitName(key []byte) (node, id []byte) {
	node, id, _ = bytes.Cut(key, []byte{0})
	return node, id
}

// doRow runs an operation on the catalog. It returns Consul's error text, or "" on success.
func (r *txnRun) doRow(o *txnOp, table tableID, act int) string {
	t := r.t
	rows := &t.tables[table]
	old := rows.get(o.key)
	stale := old == nil && o.index != 0 || old != nil && rows.of(old.modify) != o.index
	switch {
	case act == actGet && old == nil:
		return describeRow(table, o.key) + " doesn't exist"
	case act == actCAS && stale:
		return fmt.Sprintf("failed to set %s, index is stale", describeRow(table, o.key))
	case act == actDeleteCAS && old != nil && stale:
		return fmt.Sprintf("failed to delete %s, index is stale", describeRow(table, o.key))
	case act == actDelete || act == actDeleteCAS:
		if table == tableACL && o.flags&flagDiscard == 0 {
			t.revokeDeleted(o.key)
		}
		t.deleteRow(table, o.key)
		return ""
	case act != actGet:
		if why := t.setRow(table, o, old); why != "" {
			return why
		}
	}
	if o.flags&flagAnswer == 0 {
		return ""
	}
	return r.addRow(table, o.key)
}

func describeRow(t tableID, key []byte) string {
	node, id := splitName(key)
	switch t {
	case tableServices:
		return fmt.Sprintf("service %q on node %q", id, node)
	case tableChecks:
		return fmt.Sprintf("check %q on node %q", id, node)
	}
	if t > tableNews {
		return fmt.Sprintf("%q", key)
	}
	return fmt.Sprintf("node %q", node)
}

// addRow adds a row to the result, as an entry with an empty key, the table in Flags and the JSON in Value.
func (r *txnRun) addRow(t tableID, key []byte) string {
	rows := &r.t.tables[t]
	is := rows.get(key)
	one := rowOf(t, is)
	if r.left -= len(one.json); r.left < 0 {
		return fmt.Sprintf("the transaction reads more than %d bytes: split it into several transactions", MaxTxnAnswer)
	}
	r.result.Entries = append(r.result.Entries, Entry{Value: one.json, Flags: uint64(t), CreateIndex: rows.of(is.create), ModifyIndex: rows.of(is.modify)})
	return ""
}

// setRow writes a row unless it is unchanged. It returns an error text, or "" on success.
func (t *txn) setRow(table tableID, o *txnOp, old *row) string {
	next, _ := decodeCatalogRow(table, o.value)
	node, id := splitName(o.key)
	switch {
	case (table == tableServices || table == tableChecks) && t.tables[tableNodes].get(node) == nil:
		return "Missing node registration"
	case table == tableChecks && len(next.ref) > 0 && t.tables[tableServices].get([]byte(catalogName(string(node), string(next.ref)))) == nil:
		return "Missing service registration"
	case old != nil && (t.sameRow(table, old.value, o.value) || o.flags&flagIfNew != 0):
		return ""
	}
	was := catalogRow{}
	if old != nil {
		was = rowOf(table, old)
	}
	switch table {
	case tableACL, tableQueries:
		return t.setObject(table, o, &was, &next)
	case tableNodes:
		t.setNode(o, &was, &next)
		if old == nil {
			t.notice(Notice{Kind: api.TimelineNode, row: rowOf(table, t.tables[table].get(o.key)).json})
		}
	case tableServices:
		if old != nil && !bytes.Equal(was.ref, next.ref) {
			t.links.delete(linkName(linkService, was.ref, node, id))
			t.markServiceChanged(was.ref)
		}
		t.putRow(table, o)
		t.links.addService(o.key, &next)
		t.markChanged(QueryNode, node)
		t.markServiceChanged(next.ref)
	case tableChecks:
		if old != nil && !bytes.Equal(was.ref, next.ref) {
			t.links.delete(linkName(linkCheck, node, was.ref, id))
			t.markCheckChanged(node, was.ref)
		}
		var previous []byte
		if old != nil && was.status == next.status {
			previous = old.value
		}
		t.putRow(table, t.withTime(o, previous))
		t.links.addCheck(o.key, &next)
		t.markCheckChanged(node, next.ref)
		if previous == nil {
			t.noticeCheck(node, old, t.tables[table].get(o.key))
		}
		if next.status == statusCritical {
			t.endSessionsOf(node, id, api.LockCheckFailed)
		}
	}
	return ""
}

func (t *txn) putRow(table tableID, o *txnOp) {
	t.tables[table].put(o.key, o.value, t.catalogAt)
	t.touch(table, o.key)
}

// removeRow deletes only the row itself.
func (t *txn) removeRow(table tableID, key []byte) {
	t.tables[table].delete(key, t.catalogAt)
	t.touch(table, key)
}

// touch records the change of a row for blocking queries and for the catalog's index.
func (t *txn) touch(table tableID, key []byte) {
	t.changes.tables[table] = true
	if table == tableNodes || table == tableServices || table == tableChecks || table == tableACL {
		t.touched = append(t.touched, rowRef{table, key})
	}
}

// setNode writes a node. IDs are unique: if a node with another name has the same ID, it was renamed, and its old row
// is deleted.
func (t *txn) setNode(o *txnOp, was, next *catalogRow) {
	if len(was.ref) > 0 && !bytes.Equal(was.ref, next.ref) {
		t.links.delete(append([]byte{linkNodeID}, was.ref...))
	}
	if other := t.nodeOfID(next.ref); other != nil && !bytes.Equal(other, o.key) {
		t.deleteRow(tableNodes, other)
	}
	t.putRow(tableNodes, o)
	t.links.addNode(o.key, next)
	t.markChanged(QueryNode, o.key)
	t.markServicesOfChanged(o.key)
}

// nodeOfID returns the name of the node with the given ID, or nil.
func (v *state) nodeOfID(id []byte) []byte {
	if len(id) == 0 {
		return nil
	}
	return v.links.get(append([]byte{linkNodeID}, id...))
}

// deleteRow deletes a row and everything that depends on it. A missing row is ignored.
func (t *txn) deleteRow(table tableID, key []byte) {
	old := t.tables[table].get(key)
	if old == nil {
		return
	}
	was := rowOf(table, old)
	node, id := splitName(key)
	switch table {
	case tableACL, tableQueries:
		if table == tableACL && isPolicyOrRole(key) {
			t.markPermissionsChanged()
		}
		if table == tableACL {
			t.noticeACL(key, &was, nil)
		}
		t.unlinkObject(table, key, &was)
		t.removeRow(table, key)
		t.markChanged(tableDefs[table].query, nil)
		if t.hasOwners(table) {
			t.deleteObjectsOf(key)
		}
		return
	case tableNodes:
		t.deleteNode(key, &was)
		return
	case tableServices:
		for _, check := range t.linked(linkName(linkCheck, node, id, "")) {
			t.deleteRow(tableChecks, []byte(catalogName(string(node), string(check))))
		}
		t.links.delete(linkName(linkService, was.ref, node, id))
	case tableChecks:
		t.links.delete(linkName(linkCheck, node, was.ref, id))
	}
	t.removeRow(table, key)
	if table == tableServices {
		t.noticeRemovedService(node, &was)
		t.markChanged(QueryNode, node)
		t.markServiceChanged(was.ref)
		return
	}
	t.markCheckChanged(node, was.ref)
	t.noticeCheck(node, old, nil)
	t.endSessionsOf(node, id, api.LockCheckRemoved)
}

func (t *txn) deleteNode(name []byte, was *catalogRow) {
	noticed := len(t.notices)
	for _, table := range []tableID{tableServices, tableChecks} {
		var keys [][]byte
		t.tables[table].walk(append(bytes.Clone(name), 0), func(key []byte, _ *row) bool {
			keys = append(keys, key)
			return false
		})
		for _, key := range keys {
			t.deleteRow(table, key)
		}
	}
	t.endSessionsOf(name, nil, api.LockNodeDeregistered)
	t.noticeDeregistration(was, noticed)
	if len(was.ref) > 0 {
		t.links.delete(append([]byte{linkNodeID}, was.ref...))
	}
	t.removeRow(tableNodes, name)
	t.markRemoved(QueryNode, name)
	t.markRemoved(QueryNodeChecks, name)
}

// endSessionsOf invalidates the sessions that depend on a check of a node, or all sessions of the node if check is
// empty.
func (t *txn) endSessionsOf(node, check []byte, loss api.LockLoss) {
	for _, id := range t.linked(linkName(linkSession, node, check, "")) {
		t.endSession(id, loss, string(check))
	}
}

// checkSessionHealth returns an error text if a session cannot be created because one of its checks is critical or missing.
// serfHealth may be missing, because the leader also checks it against the servers that it knows.
func (t *txn) checkSessionHealth(f *frame) string {
	s, err := decodeSession(f.key, f.value)
	if err != nil {
		return err.Error()
	}
	for _, id := range s.linkedTo()[1:] {
		r := t.tables[tableChecks].get([]byte(catalogName(s.Node, id)))
		switch {
		case r == nil && id != serfHealth:
			return fmt.Sprintf("Missing check '%s' registration", id)
		case r != nil && rowOf(tableChecks, r).status == statusCritical:
			return fmt.Sprintf("Check '%s' is in critical state", id)
		}
	}
	return ""
}

const serfHealth = "serfHealth"

// markChanged records that the result of a query has changed.
func (t *txn) markChanged(kind QueryKind, name []byte) {
	t.news().put(append([]byte{byte(kind)}, name...), nil, t.catalogAt)
	t.queueWakeup(kind, name)
}

// markRemoved records a change for a subject that was removed. All removed subjects of a kind share one row.
func (t *txn) markRemoved(kind QueryKind, name []byte) {
	t.news().delete(append([]byte{byte(kind)}, name...), t.catalogAt)
	t.news().put([]byte{byte(kind)}, nil, t.catalogAt)
	t.queueWakeup(kind, name)
}

func (t *txn) queueWakeup(kind QueryKind, name []byte) {
	t.changes.tables[tableNews] = true
	if t.changes.noted {
		t.changes.news = append(t.changes.news, string(kind)+string(name))
	}
}

func (t *txn) markServiceChanged(name []byte) {
	if prefix := linkName(linkService, name, "", ""); t.links.any(prefix[:len(prefix)-1]) {
		t.markChanged(QueryService, name)
	} else {
		t.markRemoved(QueryService, name)
	}
}

// markCheckChanged records a change of a check. A node check affects all services of the node.
func (t *txn) markCheckChanged(node, service []byte) {
	t.markChanged(QueryNodeChecks, node)
	if len(service) == 0 {
		t.markServicesOfChanged(node)
	} else if r := t.tables[tableServices].get([]byte(catalogName(string(node), string(service)))); r != nil {
		t.markServiceChanged(rowOf(tableServices, r).ref)
	}
}

func (t *txn) markServicesOfChanged(node []byte) {
	names := map[string]bool{}
	var order [][]byte
	t.tables[tableServices].walk(append(bytes.Clone(node), 0), func(_ []byte, r *row) bool {
		if name := rowOf(tableServices, r).ref; !names[string(name)] {
			names[string(name)] = true
			order = append(order, name)
		}
		return false
	})
	for _, name := range order {
		t.markServiceChanged(name)
	}
}

// markAllRemoved advances the index of queries for missing nodes and services after a restore has replaced the catalog.
func (t *txn) markAllRemoved(at uint64) {
	if t.news().changed != at {
		return
	}
	for _, kind := range []QueryKind{QueryNode, QueryNodeChecks, QueryService} {
		t.news().put([]byte{byte(kind)}, nil, at)
	}
}
