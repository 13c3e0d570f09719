// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// Client nodes hold copies of instances, and read them with the same code as servers. An instance is encoded as
//
//	instance  str key │ row of the node │ row of the service │ uvarint count │ rows of the checks
//	row       uvarint CreateIndex │ uvarint ModifyIndex │ str value
//
// The value is the stored one (catalog.go). It is empty for the zero Row.

// AppendInstance appends the encoding of an instance. Only the service's Row may be zero.
func AppendInstance(dst []byte, i *Instance) []byte {
	dst = i.Service.appendTo(i.Node.appendTo(wire.AppendString(dst, i.Key)))
	dst = binary.AppendUvarint(dst, uint64(len(i.Checks)))
	for _, check := range i.Checks {
		dst = check.appendTo(dst)
	}
	return dst
}

func (r Row) appendTo(dst []byte) []byte {
	create, modify := r.indexes()
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, create), modify)
	if r.row == nil {
		return append(dst, 0)
	}
	return wire.AppendString(dst, r.row.value)
}

// DecodeInstance reverses AppendInstance. The result retains b, which must not change afterwards.
func DecodeInstance(b []byte) (Instance, error) {
	r := wire.Reader{Rest: b}
	i := Instance{Key: string(r.Bytes()), Node: readCopiedRow(&r, tableNodes), Service: readCopiedRow(&r, tableServices)}
	for range r.Count(3) {
		i.Checks = append(i.Checks, readCopiedRow(&r, tableChecks))
	}
	if r.Failed || len(r.Rest) > 0 || i.Node.row == nil || slices.Contains(i.Checks, Row{}) {
		return Instance{}, fmt.Errorf("%w: the encoding of an instance is malformed", ErrInvalid)
	}
	return i, nil
}

func readCopiedRow(r *wire.Reader, t tableID) Row {
	copied := &row{create: r.Uvarint(), modify: r.Uvarint(), value: r.Bytes()}
	if len(copied.value) == 0 {
		return Row{}
	}
	if _, ok := decodeCatalogRow(t, copied.value); !ok {
		r.Fail()
		return Row{}
	}
	_, copied.summary = indexKeys(t, nil, copied)
	return Row{row: copied, table: t}
}

// SelectInstances returns the instances that Catalog.Instances would select by nodeMeta and tags. It modifies all.
func SelectInstances(all []Instance, nodeMeta, tags []string) []Instance {
	return slices.DeleteFunc(all, func(i Instance) bool {
		return !i.Service.hasTags(tags) || len(nodeMeta) > 0 && !i.Node.hasMeta(nodeMeta)
	})
}

// hasTags reports whether a service has all tags, in any case.
func (r Row) hasTags(tags []string) bool {
	return !slices.ContainsFunc(tags, func(want string) bool {
		return !slices.ContainsFunc(r.Tags(), func(is string) bool { return strings.EqualFold(is, want) })
	})
}

// hasMeta reports whether a node has all pairs of metadata, which have the form key:value. It decodes the row.
func (r Row) hasMeta(pairs []string) bool {
	meta := r.Node().Meta
	return !slices.ContainsFunc(pairs, func(pair string) bool {
		key, value, _ := strings.Cut(pair, ":")
		is, ok := meta[key]
		return !ok || is != value
	})
}

// NodeRow returns the node with the given name or ID, or the zero Row.
func (c Catalog) NodeRow(name string) Row {
	key := []byte(lower(name))
	if node := c.row(tableNodes, key); node.row != nil {
		return node
	}
	if of := c.v.nodeOfID(key); of != nil {
		return c.row(tableNodes, of)
	}
	return Row{}
}
