// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// prefixQuotas is the quotas in one version of the cluster settings, sorted by prefix. It is immutable.
type prefixQuotas struct {
	index uint64
	all   []prefixQuota
}

type prefixQuota struct {
	prefix string
	limit  int64
}

// prefixQuotas returns the current quotas. It parses the settings only after they have changed.
func (q *Quota) prefixQuotas() []prefixQuota {
	states := *q.states.Load()
	if len(states) == 0 {
		return nil
	}
	current := states[0].Settings()
	if cached := q.prefixes.Load(); cached != nil && cached.index == current.Index {
		return cached.all
	}
	next := &prefixQuotas{index: current.Index}
	for _, name := range slices.Sorted(maps.Keys(current.Set)) {
		if prefix, ok := settings.QuotaPrefix(name); ok {
			if limit, err := settings.ParsePrefixQuota(prefix, current.Set[name]); err == nil { // the state machine has validated it
				next.all = append(next.all, prefixQuota{prefix, limit})
			}
		}
	}
	q.prefixes.Store(next)
	return next.all
}

func (q *Quota) prefixBytes(prefix string) int64 {
	return q.sum(func(state *kv.StateMachine) int64 { return state.PrefixBytes(prefix) })
}

// prefixUsage returns the highest ratio of a prefix's data to its quota, and the number of prefixes at warnPercent or above.
func (q *Quota) prefixUsage() (highest float64, filling int) {
	for _, p := range q.prefixQuotas() {
		ratio := float64(q.prefixBytes(p.prefix)) / float64(p.limit)
		highest = max(highest, ratio)
		if ratio >= warnPercent/100.0 {
			filling++
		}
	}
	return highest, filling
}

// PrefixProblem returns the status entry for prefixes that approach or exceed their quotas, or nil. It has no second stage,
// because a write is refused before the prefix is full. It names no prefix, because the status needs no token.
func (q *Quota) PrefixProblem() *api.Problem {
	highest, filling := q.prefixUsage()
	if filling == 0 {
		return nil
	}
	return &api.Problem{
		What: fmt.Sprintf("a key prefix uses at least %d %% of its quota", warnPercent),
		Why:  fmt.Sprintf("this applies to %d of the prefixes, and the fullest uses %d %%", filling, int64(100*highest)),
		Next: health.Next(health.RemedyPrefixQuota),
	}
}

// Prefixes returns the data of every prefix with a quota and of the top largest top-level prefixes, summed over all
// partitions, the largest first. Its work does not grow with the number of keys; see kv.StateMachine.TopLevelPrefixes.
func (q *Quota) Prefixes(top int) []api.PrefixUsage {
	limits := map[string]int64{}
	for _, p := range q.prefixQuotas() {
		limits[p.prefix] = p.limit
	}
	for _, p := range q.largestPrefixes(top) {
		if _, limited := limits[p.Prefix]; !limited {
			limits[p.Prefix] = 0
		}
	}
	all := make([]api.PrefixUsage, 0, len(limits))
	for prefix, limit := range limits {
		all = append(all, api.PrefixUsage{Prefix: prefix, DataBytes: q.prefixBytes(prefix), QuotaBytes: limit})
	}
	slices.SortFunc(all, largestFirst)
	return all
}

// largestPrefixes ranks the top-level prefixes. A size lacks the partitions in which the prefix is too small to be found.
func (q *Quota) largestPrefixes(top int) []api.PrefixUsage {
	if top <= 0 {
		return nil
	}
	sizes := map[string]int64{}
	for _, state := range *q.states.Load() {
		for prefix, size := range state.TopLevelPrefixes() {
			sizes[prefix] += size
		}
	}
	all := make([]api.PrefixUsage, 0, len(sizes))
	for prefix, size := range sizes {
		all = append(all, api.PrefixUsage{Prefix: prefix, DataBytes: size})
	}
	slices.SortFunc(all, largestFirst)
	return all[:min(top, len(all))]
}

func largestFirst(a, b api.PrefixUsage) int {
	return cmp.Or(cmp.Compare(b.DataBytes, a.DataBytes), cmp.Compare(a.Prefix, b.Prefix))
}
