// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ParseStore reads CockroachDB's store flag: path=/data/1,attrs=ssd:fast. A
// value without = is a path.
func ParseStore(value string) (Store, error) {
	fail := func(why, next string) error {
		return &problem.Cause{What: "the store is refused", Why: fmt.Sprintf("--store=%s: %s", value, why), Next: next, Field: "store"}
	}
	var s Store
	seen := map[string]bool{}
	for part := range strings.SplitSeq(value, ",") {
		key, v, ok := strings.Cut(part, "=")
		if !ok {
			key, v = "path", part
		}
		if seen[key] {
			return Store{}, fail(key+" is specified twice", "Specify one store per --store.")
		}
		seen[key] = true
		if v == "" {
			return Store{}, fail(key+" is empty", "Use a value such as --store=path=/data/1,attrs=ssd.")
		}
		switch key {
		case "path":
			s.Path = filepath.Clean(v)
		case "attrs":
			for a := range strings.SplitSeq(v, ":") {
				if a == "" {
					return Store{}, fail("an attribute is empty", "Separate attributes with one colon: attrs=ssd:fast.")
				}
				s.Attrs = append(s.Attrs, a)
			}
		case "size", "type", "ballast-size", "provisioned-rate":
			return Store{}, fail(key+" is a CockroachDB option that is not supported", "Omit it: a store can use all the space on its disk.")
		default:
			return Store{}, fail(key+" is unknown", "Use path and attrs.")
		}
	}
	if s.Path == "" {
		return Store{}, fail("it has no path", "Use a value such as --store=path=/data/1,attrs=ssd.")
	}
	return s, nil
}

// failoverGrammar describes the valid values of wal_failover.
const failoverGrammar = "among-stores, path=P or disabled, followed by ,prev_path=Q for each previous failover directory"

// ParseFailover reads wal_failover: among-stores | path=P | disabled, each with
// any number of ,prev_path=Q. The side disk is nil unless a path was given.
func ParseFailover(value string) (agentapi.WALFailover, *agentapi.SideDisk, error) {
	var f agentapi.WALFailover
	var side *agentapi.SideDisk
	if value == "" {
		return f, nil, nil
	}
	fail := func(why string) (agentapi.WALFailover, *agentapi.SideDisk, error) {
		return agentapi.WALFailover{}, nil, &problem.Cause{
			What: "the failover mode is refused", Why: fmt.Sprintf("wal_failover = %q: %s", value, why),
			Next: "Use " + failoverGrammar + ".", Field: "wal_failover",
		}
	}
	words := strings.Split(value, ",")
	switch key, path, _ := strings.Cut(words[0], "="); {
	case key == "path" && path != "":
		f.Mode, side = options.SideDisk, &agentapi.SideDisk{Path: filepath.Clean(path)}
	case words[0] == options.Disabled, words[0] == options.AmongStores:
		f.Mode = words[0]
	default:
		return fail("unknown value")
	}
	for _, w := range words[1:] {
		key, path, _ := strings.Cut(w, "=")
		if key != "prev_path" || path == "" {
			return fail(fmt.Sprintf("%q is not prev_path=Q", w))
		}
		f.PrevPaths = append(f.PrevPaths, filepath.Clean(path))
	}
	return f, side, nil
}
