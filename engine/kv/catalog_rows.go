// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A Row is one version of a node, service or check, not yet decoded. It is immutable, and retaining it does not retain
// the rest of its Catalog. The zero Row stands for none.
//
// Rows are comparable. Equal rows have the same content and indexes. A row stays equal to itself in later catalogs
// until it is written, or until a snapshot or a backup replaces the state.
type Row struct {
	row    *row
	loaded uint64 // the index of its table's latest load
	table  tableID
}

// wrap returns a row of a table, which may be nil, as a Row.
func (c Catalog) wrap(t tableID, r *row) Row {
	if r == nil {
		return Row{}
	}
	return Row{r, c.v.tables[t].loaded, t}
}

func (c Catalog) row(t tableID, name []byte) Row { return c.wrap(t, c.v.tables[t].get(name)) }

// JSON returns the row as the registering node encoded it. Its indexes are 0, and a check lacks the name and tags of
// its service. The caller must not modify the result.
func (r Row) JSON() []byte {
	if r.row == nil {
		return nil
	}
	return slices.Clip(rowOf(r.table, r.row).json)
}

// indexes returns the row's CreateIndex and ModifyIndex.
func (r Row) indexes() (create, modify uint64) {
	if r.row == nil {
		return 0, 0
	}
	t := table{loaded: r.loaded}
	return t.of(r.row.create), t.of(r.row.modify)
}

func (r Row) summary() *summary {
	if r.row == nil || r.row.summary == nil {
		return &summary{}
	}
	return r.row.summary
}

// Name returns the name of a node or a service, spelled as it was registered. It does not decode the row.
func (r Row) Name() string { return r.summary().name }

// Tags returns the tags of a service without decoding the row. The caller must not modify them.
func (r Row) Tags() []string { return slices.Clip(r.summary().tags) }

// Status returns the status of a check without decoding the row.
func (r Row) Status() string {
	if r.table != tableChecks {
		return ""
	}
	return statuses[min(rowOf(tableChecks, r.row).status, statusCritical)]
}

// Node decodes the row of a node.
func (r Row) Node() (n api.Node) {
	if r.table == tableNodes {
		n = decode[api.Node](tableNodes, r.row)
		n.CreateIndex, n.ModifyIndex = r.indexes()
	}
	return n
}

// Service decodes the row of a service.
func (r Row) Service() (s api.NodeService) {
	if r.table == tableServices {
		s = decode[api.NodeService](tableServices, r.row)
		s.CreateIndex, s.ModifyIndex = r.indexes()
	}
	return s
}

// A CheckRow is a check with its node and, unless it is a check of the node itself, its service.
type CheckRow struct{ Node, Service, Check Row }

// HealthCheck decodes the check, and fills in the name and tags of its service.
func (c CheckRow) HealthCheck() (h api.HealthCheck) {
	if c.Check.table != tableChecks {
		return h
	}
	h = decode[api.HealthCheck](tableChecks, c.Check.row)
	h.CreateIndex, h.ModifyIndex = c.Check.indexes()
	if h.ServiceID != "" && c.Service.row != nil {
		h.ServiceName, h.ServiceTags = c.Service.Name(), slices.Clone(c.Service.Tags())
	}
	return h
}

// An Instance is an instance of a service, not yet decoded.
type Instance struct {
	// Key identifies the instance across changes. It consists of the node's name, a NUL byte and the service's ID, in
	// lower case.
	Key           string
	Node, Service Row
	// Checks are those of the node, followed by those of the instance. The caller must not modify them.
	Checks []Row
}

// Same reports whether two instances consist of equal rows, and therefore have the same Entry.
func (i *Instance) Same(other *Instance) bool {
	return i.Node == other.Node && i.Service == other.Service && slices.Equal(i.Checks, other.Checks)
}

// Entry decodes the instance.
func (i *Instance) Entry() api.ServiceEntry {
	e := api.ServiceEntry{Node: i.Node.Node(), Service: i.Service.Service()}
	e.Checks = slices.Grow(e.Checks, len(i.Checks))
	for _, check := range i.Checks {
		e.Checks = append(e.Checks, CheckRow{Service: i.Service, Check: check}.HealthCheck())
	}
	return e
}
