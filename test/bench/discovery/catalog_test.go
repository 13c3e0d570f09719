// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"encoding/json"
	"errors"
	"testing"
)

// The parsers notice each way in which a list of instances can differ from the catalog.
func TestParsers(t *testing.T) {
	s := newSize(100, 0).small(2) // nodes 10 to 14, of which 10 and 13 fail
	const wrong = -1
	changes, failures := s.changes(), s.failures()
	for _, tc := range []struct {
		name  string
		parse parser
		edit  func(e []entry) []entry
		want  int
	}{
		{"unchanged", changes, func(e []entry) []entry { return e }, 0},
		{"changed", changes, func(e []entry) []entry { e[0].Checks[1] = check{Status: "critical", Output: "change 7"}; return e }, 7},
		{"output without its status", changes, func(e []entry) []entry { e[0].Checks[1].Output = "change 7"; return e }, wrong},
		{"missing instance", changes, func(e []entry) []entry { return e[1:] }, wrong},
		{"duplicate instance", changes, func(e []entry) []entry { return append(e, e[0]) }, wrong},
		{"other address", changes, func(e []entry) []entry { e[2].Node.Address = nodeAddress(1); return e }, wrong},
		{"other service", changes, func(e []entry) []entry { e[2].Service.Service = "svc-large"; return e }, wrong},
		{"missing check", changes, func(e []entry) []entry { e[2].Checks = e[2].Checks[1:]; return e }, wrong},
		{"failed node", failures, func(e []entry) []entry { e[3].Checks[0].Status = "critical"; return e }, 1},
		{"healthy node is critical", failures, func(e []entry) []entry { e[1].Checks[0].Status = "critical"; return e }, wrong},
		{"filter ignored", s.instances(fails), func(e []entry) []entry { return e }, wrong},
	} {
		var entries []entry
		for node := s.first; s.has(node); node++ {
			e := entry{Checks: []check{{Node: nodeName(node), CheckID: nodeCheck, Status: "passing"}, {CheckID: s.checkID(), Status: "passing"}}}
			e.Node.Node, e.Node.Address, e.Service.Service = nodeName(node), nodeAddress(node), s.name
			entries = append(entries, e)
		}
		body, err := json.Marshal(tc.edit(entries))
		if err != nil {
			t.Fatal(err)
		}
		got, err := tc.parse(response{body: body})
		if errors.Is(err, errWrong) {
			got = wrong
		}
		if got != tc.want {
			t.Errorf("%s: got %d (%v), want %d", tc.name, got, err, tc.want)
		}
	}
}
