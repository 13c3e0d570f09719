// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// set records operations on elements that are each added at most once, such as keys or services.
type set struct {
	adds    records[setWrite]
	removes records[setWrite] // each removes all elements with its name as prefix
	reads   records[setRead]  // successful ones
}

type setWrite struct {
	op
	name string
}

type setRead struct {
	op
	prefix      string
	consistency api.Consistency
	found       []string
}

func (s *set) check() error {
	adds, removes := map[string]op{}, map[string][]op{}
	for _, a := range s.adds.all() {
		adds[a.name] = a.op
		for _, r := range s.removes.all() {
			if strings.HasPrefix(a.name, r.name) {
				removes[a.name] = append(removes[a.name], r.op)
			}
		}
	}
	for _, r := range s.reads.all() {
		if err := r.check(adds, removes); err != nil {
			return fmt.Errorf("%w, in the read of %q with consistency %q %v", err, r.prefix, r.consistency, r.op)
		}
	}
	return nil
}

func (r setRead) check(adds map[string]op, removes map[string][]op) error {
	found := map[string]bool{}
	for _, name := range r.found {
		found[name] = true
		if add, ok := adds[name]; !ok || !add.mayAffect(r.op) {
			return fmt.Errorf("%s exists but was not written %v", name, add)
		}
	}
	if r.consistency == api.Stale {
		return nil
	}
	for name, add := range adds {
		if !strings.HasPrefix(name, r.prefix) || !add.precedes(r.op) {
			continue
		}
		if !found[name] && !slices.ContainsFunc(removes[name], func(o op) bool { return o.mayAffect(r.op) }) {
			return fmt.Errorf("%s is missing after its write %v", name, add)
		}
		if found[name] && slices.ContainsFunc(removes[name], func(o op) bool { return add.precedes(o) && o.precedes(r.op) }) {
			return fmt.Errorf("%s exists after its deletion %v", name, removes[name])
		}
	}
	return nil
}
