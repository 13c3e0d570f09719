// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"errors"
	"testing"
)

func TestViewChecker(t *testing.T) {
	marker := func(address string) instance { return instance{address: address, id: "0", host: steadyHost} }
	var (
		one, two, three = marker("1"), marker("2"), marker("3")
		late, refused   = marker("4"), marker("5")
		up              = instance{address: "6", id: "1", host: flakyHost}
		down            = instance{address: "6", id: "1", host: flakyHost, hostCritical: true}
		hidden          = instance{address: "7", id: "2", host: hiddenHost}

		manager = reader{mode: defaultMode}
		stale   = reader{mode: staleMode}
		holder  = reader{mode: defaultMode, restricted: true, revocable: true}
		cached  = reader{mode: cachedMode, restricted: true, revocable: true}
		dns     = reader{mode: dnsMode, restricted: true, revocable: true}
		explain = reader{mode: explainMode, restricted: true, revocable: true}
	)
	history := viewHistory{
		writes: []viewWrite{
			{acked(10), []instance{one, up, hidden}},
			{at(15, unknown), []instance{late}},
			{at(16, rejected), []instance{refused}},
			{acked(20), []instance{two, down}},
			{acked(40), []instance{three}},
		},
		revocations: []op{at(25, unknown), acked(30)},
	}
	read := func(second int, by reader, index uint64, found ...instance) viewRead {
		return viewRead{op: acked(second), reader: by, index: index, instances: found}
	}
	from := func(source string, r viewRead) viewRead {
		r.source = source
		return r
	}
	keys := func(after uint64, r viewRead) viewRead {
		r.ofKeys = true
		r.after = after
		return r
	}
	record := func(address string) instance { return instance{address: address} }
	for name, tc := range map[string]struct {
		reads []viewRead
		want  error
	}{
		"before the first write":            {[]viewRead{read(1, manager, 1)}, nil},
		"two tokens at one index":           {[]viewRead{read(11, manager, 5, one, up, hidden), read(12, holder, 5, one, up)}, nil},
		"concurrent write":                  {[]viewRead{read(20, holder, 5, one, up), read(20, holder, 6, two, down)}, nil},
		"unknown write takes effect late":   {[]viewRead{read(50, manager, 9, late)}, nil},
		"old stale reads":                   {[]viewRead{read(50, stale, 5, one, up, hidden), read(51, stale, 1)}, nil},
		"DNS omits unhealthy instances":     {[]viewRead{read(21, dns, 0, record("1"), record("6")), read(22, dns, 0, record("2"))}, nil},
		"last view after a revocation":      {[]viewRead{read(50, cached, 6, two, down), read(50, dns, 0, record("2"))}, nil},
		"revocation with unknown outcome":   {[]viewRead{read(26, holder, 6, two, down), read(27, holder, 6)}, nil},
		"other tokens outlast a revocation": {[]viewRead{read(41, manager, 7, three)}, nil},
		"two sources":                       {[]viewRead{from("x/1", read(21, cached, 6, two, down)), from("x/2", read(22, cached, 5, one, up))}, nil},

		"keys from before a revocation": {[]viewRead{keys(0, read(31, holder, 6, two, down))}, nil},
		"keys from after a revocation":  {[]viewRead{keys(0, read(41, holder, 7, three))}, errAfterRevocation},
		"keys with the client's index":  {[]viewRead{read(41, manager, 9, three), keys(7, read(42, manager, 7, three))}, nil},
		"keys with another old index":   {[]viewRead{read(41, manager, 9, three), keys(7, read(42, manager, 8, three))}, errIndexDecreased},

		"explanation with a cached token":    {[]viewRead{read(41, explain, 0, record("3"))}, nil},
		"explanation during a revocation":    {[]viewRead{read(30, explain, 0, record("6"))}, nil},
		"explanation that mixes two states":  {[]viewRead{read(41, explain, 0, record("2"), record("3"))}, errUnknownState},
		"explanation of a future write":      {[]viewRead{read(31, explain, 0, record("3"))}, errUnknownState},
		"explanation with a hidden instance": {[]viewRead{read(41, explain, 0, record("7"))}, errForbiddenInstance},
		"explanation that contradicts DNS":   {[]viewRead{read(21, explain, 0, record("2"), record("6"))}, errUnknownState},

		"hidden instance":           {[]viewRead{read(11, holder, 5, one, up, hidden)}, errForbiddenInstance},
		"hidden instance in DNS":    {[]viewRead{read(11, dns, 0, record("1"), record("6"), record("7"))}, errForbiddenInstance},
		"another token's selection": {[]viewRead{read(11, manager, 5, one, up)}, errUnknownState},
		"missed change of a check":  {[]viewRead{read(21, cached, 6, two, up)}, errUnknownState},
		"missed deregistration":     {[]viewRead{read(21, stale, 6, two, down, hidden)}, errUnknownState},
		"missing instance":          {[]viewRead{read(21, cached, 6, two)}, errUnknownState},
		"unhealthy instance in DNS": {[]viewRead{read(21, dns, 0, record("2"), record("6"))}, errUnknownState},
		"rejected write":            {[]viewRead{read(17, stale, 6, refused)}, errUnknownState},
		"future write":              {[]viewRead{read(17, stale, 6, three)}, errUnknownState},
		"old default read":          {[]viewRead{read(21, holder, 5, one, up)}, errOutdated},
		"empty default read":        {[]viewRead{read(11, holder, 1)}, errOutdated},
		"revoked default read":      {[]viewRead{read(31, holder, 6, two, down)}, errAfterRevocation},
		"revoked cached read":       {[]viewRead{read(41, cached, 7, three)}, errAfterRevocation},
		"revoked DNS":               {[]viewRead{read(41, dns, 0, record("3"))}, errAfterRevocation},
		"default index decreases":   {[]viewRead{read(11, holder, 5, one, up), read(21, holder, 4, two, down)}, errIndexDecreased},
		"view goes back":            {[]viewRead{from("x/1", read(21, cached, 6, two, down)), from("x/1", read(22, cached, 5, one, up))}, errIndexDecreased},
		"change without an index":   {[]viewRead{read(11, cached, 5, one, up), read(21, cached, 5, two, down)}, errIndexReused},
	} {
		history.reads = tc.reads
		if err := history.check(); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}
