// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// The queries in this file select rows through the catalog's index (catalog_index.go), and leave decoding to the caller.

// A metaFilter selects the nodes that have all of some pairs of metadata.
type metaFilter struct {
	Catalog

	pairs []string // key:value
	terms [][]byte
}

func (c Catalog) metaFilter(pairs []string) metaFilter {
	f := metaFilter{Catalog: c, pairs: pairs}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, ":")
		f.terms = append(f.terms, term(termMeta, key, value))
	}
	return f
}

func (f metaFilter) matches(node []byte) bool {
	x := &f.v.catalog
	return x.has(node, f.terms...) || x.has(node, []byte{termLargeMeta}) && f.matchesDecoded(node)
}

func (f metaFilter) matchesDecoded(node []byte) bool {
	return f.row(tableNodes, node).hasMeta(f.pairs)
}

// nodes returns the names of the matching nodes, in order. The filter must have a pair.
func (f metaFilter) nodes() [][]byte {
	return f.v.catalog.match(f.terms, []byte{termLargeMeta}, f.matchesDecoded)
}

// rows yields the services or checks of the matching nodes, in order.
func (f metaFilter) rows(t tableID) iter.Seq2[[]byte, *row] {
	return func(yield func([]byte, *row) bool) {
		stopped := false
		visit := func(name []byte, r *row) bool {
			stopped = !yield(name, r)
			return stopped
		}
		if len(f.terms) == 0 {
			f.v.tables[t].walk(nil, visit)
			return
		}
		var prefix []byte
		for _, node := range f.nodes() {
			prefix = append(append(prefix[:0], node...), 0)
			if f.v.tables[t].walk(prefix, visit); stopped {
				return
			}
		}
	}
}

// NodeRows yields the nodes, sorted by name. Each element of nodeMeta has the form key:value, and restricts the result
// to the nodes with that pair of metadata.
func (c Catalog) NodeRows(nodeMeta ...string) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		if len(nodeMeta) == 0 {
			c.v.tables[tableNodes].walk(nil, func(_ []byte, r *row) bool { return !yield(c.wrap(tableNodes, r)) })
			return
		}
		for _, name := range c.metaFilter(nodeMeta).nodes() {
			if !yield(c.row(tableNodes, name)) {
				return
			}
		}
	}
}

// NodesAt yields the nodes that have an IP address as their address, or as the tagged address lan_ipv4 or lan_ipv6. They
// are sorted by name.
func (c Catalog) NodesAt(address netip.Addr) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for _, name := range c.v.catalog.rows(addressTerm(termNodeAddress, address)) {
			if !yield(c.row(tableNodes, name)) {
				return
			}
		}
	}
}

// NodesBelow yields the nodes whose names end in a dot and domain, in no particular order.
func (c Catalog) NodesBelow(domain string) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for it := range c.v.catalog.entries.Under(domainTerm("." + lower(domain))) {
			name := bytes.Clone(it.Key[1:])
			slices.Reverse(name)
			if !yield(c.row(tableNodes, name)) {
				return
			}
		}
	}
}

// ServiceRows yields the node and the service of every instance, sorted by node and ID. nodeMeta is as for NodeRows.
func (c Catalog) ServiceRows(nodeMeta ...string) iter.Seq2[Row, Row] {
	return func(yield func(node, service Row) bool) {
		for name, r := range c.metaFilter(nodeMeta).rows(tableServices) {
			if node, _ := splitName(name); !yield(c.row(tableNodes, node), c.wrap(tableServices, r)) {
				return
			}
		}
	}
}

// ServicesAt is like ServiceRows, for the instances that have an IP address as their own address.
func (c Catalog) ServicesAt(address netip.Addr) iter.Seq2[Row, Row] {
	return func(yield func(node, service Row) bool) {
		for _, name := range c.v.catalog.rows(addressTerm(termServiceAddress, address)) {
			if node, _ := splitName(name); !yield(c.row(tableNodes, node), c.row(tableServices, name)) {
				return
			}
		}
	}
}

// ServiceTags returns the name of every service, with the sorted union of its instances' tags. nodeMeta is as for
// NodeRows. It visits every instance on those nodes without decoding it. The result belongs to the caller.
func (c Catalog) ServiceTags(nodeMeta ...string) map[string][]string {
	all := tagSets{}
	for _, r := range c.metaFilter(nodeMeta).rows(tableServices) {
		s := c.wrap(tableServices, r)
		all.add(s.Name(), s.Tags()...)
	}
	return all.sorted()
}

// tagSets holds sets of tags by the name of their service. An empty set is nil.
type tagSets map[string]map[string]struct{}

func (t tagSets) add(service string, tags ...string) {
	set, known := t[service]
	if !known || set == nil && len(tags) > 0 {
		if len(tags) > 0 {
			set = map[string]struct{}{}
		}
		t[service] = set
	}
	for _, tag := range tags {
		set[tag] = struct{}{}
	}
}

func (t tagSets) sorted() map[string][]string {
	all := make(map[string][]string, len(t))
	for service, set := range t {
		tags := make([]string, 0, len(set))
		for tag := range set {
			tags = append(tags, tag)
		}
		slices.Sort(tags)
		all[service] = tags
	}
	return all
}

// CheckRows yields the checks that have a status, or all for api.HealthAny, sorted by node and ID. nodeMeta is as for
// NodeRows.
func (c Catalog) CheckRows(status string, nodeMeta ...string) iter.Seq[CheckRow] {
	return func(yield func(CheckRow) bool) {
		for name, r := range c.metaFilter(nodeMeta).checksWith(status) {
			if !yield(c.checkRow(name, r)) {
				return
			}
		}
	}
}

// checksWith yields the checks of the matching nodes that have a status, in order.
func (f metaFilter) checksWith(status string) iter.Seq2[[]byte, *row] {
	return func(yield func([]byte, *row) bool) {
		x := &f.v.catalog
		if code := slices.Index(statuses[:], status); code >= 0 {
			term := statusTerm(byte(code))
			if x.rarest(append([][]byte{term}, f.terms...)) == 0 {
				for _, name := range x.rows(term) {
					if node, _ := splitName(name); f.matches(node) && !yield(name, f.v.tables[tableChecks].get(name)) {
						return
					}
				}
				return
			}
		}
		for name, r := range f.rows(tableChecks) {
			if f.wrap(tableChecks, r).hasStatus(status) && !yield(name, r) {
				return
			}
		}
	}
}

func (r Row) hasStatus(status string) bool { return status == api.HealthAny || status == r.Status() }

func (c Catalog) checkRow(name []byte, r *row) CheckRow {
	node, _ := splitName(name)
	one := CheckRow{Node: c.row(tableNodes, node), Check: c.wrap(tableChecks, r)}
	if id := rowOf(tableChecks, r).ref; len(id) > 0 {
		var buf [128]byte
		one.Service = c.row(tableServices, append(append(append(buf[:0], node...), 0), id...))
	}
	return one
}

// Instances returns the instances of a service that have all tags, in any case, sorted by Key. nodeMeta is as for
// NodeRows.
func (c Catalog) Instances(service string, nodeMeta, tags []string) []Instance {
	names, filter := c.instanceNames(lower(service), tags), c.metaFilter(nodeMeta)
	var all []Instance
	if len(nodeMeta) == 0 {
		all = slices.Grow(all, len(names))
	}
	var checks []Row
	for _, name := range names {
		node, id := splitName(name)
		if !filter.matches(node) {
			continue
		}
		one := Instance{Key: string(name), Node: c.row(tableNodes, node), Service: c.row(tableServices, name)}
		if one.Node.row == nil { // unreachable: deleting a node deletes its services
			continue
		}
		if checks = c.appendChecks(c.appendChecks(checks[:0], node, nil), node, id); len(checks) > 0 {
			one.Checks = slices.Clone(checks)
		}
		all = append(all, one)
	}
	return all
}

// instanceNames returns the names of the rows of a service that have all tags, in order.
func (c Catalog) instanceNames(service string, tags []string) [][]byte {
	if len(tags) == 0 {
		if strings.ContainsRune(service, 0) { // it would select the links of one node
			return nil
		}
		prefix := linkName(linkService, service, "", "")
		return c.v.linked(prefix[:len(prefix)-1])
	}
	terms := make([][]byte, len(tags))
	for i, tag := range tags {
		terms[i] = term(termTag, service, fold(tag))
	}
	return c.v.catalog.match(terms, term(termLargeTags, service), func(name []byte) bool {
		return c.row(tableServices, name).hasTags(tags)
	})
}

// appendChecks appends the checks of a service, or those of the node itself if service is empty.
func (c Catalog) appendChecks(checks []Row, node, service []byte) []Row {
	var prefixBuf, nameBuf [128]byte
	prefix := appendLinkName(prefixBuf[:0], linkCheck, node, service, "")
	for link := range c.v.links.tree.Under(prefix) {
		checks = append(checks, c.row(tableChecks, append(append(append(nameBuf[:0], node...), 0), link.Key[len(prefix):]...)))
	}
	return checks
}
