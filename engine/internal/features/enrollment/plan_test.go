// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollment

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
)

func TestPlan(t *testing.T) {
	start := time.Now()
	terms := authority.Terms{ServerName: "server.dc1.consul"}
	own, other := must(authority.New("a", terms, start)).Authority, must(authority.New("b", terms, start)).Authority
	names := strings.NewReplacer(own.Setting(), "own", other.Setting(), "other")
	retire := func(s *situation, a authority.Authority) {
		s.settings[a.RetiredSetting()] = start.UTC().Format(time.RFC3339)
	}
	for name, tc := range map[string]struct {
		change func(*situation)
		want   string
	}{
		"at rest":              {func(*situation) {}, "keep"},
		"the key is lost":      {func(s *situation) { s.held = "" }, "create +own.retired"},
		"it was dropped":       {func(s *situation) { delete(s.settings, own.Setting()) }, "create"},
		"it was retired":       {func(s *situation) { retire(s, own) }, "create"},
		"the CA's key arrives": {func(s *situation) { s.signs = false }, "+own.retired"},
		"a server is removed":  {func(s *situation) { s.servers = []string{"a"} }, "keep +other.retired"},
		"after eight years":    {func(s *situation) { s.now = start.AddDate(8, 0, 0) }, "keep"},
		"in the last year":     {func(s *situation) { s.now = start.AddDate(9, 1, 0) }, "create +own.retired"},
		"another is retired":   {func(s *situation) { retire(s, other); s.now = start.Add(s.ttl - time.Minute) }, "keep"},
		"its last certificate": {func(s *situation) { retire(s, other); s.now = start.Add(s.ttl + time.Minute) }, "keep -other -other.retired"},
		"only a mark remains":  {func(s *situation) { retire(s, other); delete(s.settings, other.Setting()) }, "keep -other.retired"},
	} {
		listed := authority.Change{}
		listed.Add(own)
		listed.Add(other)
		s := situation{settings: map[string]string{}, self: "a", servers: []string{"a", "b"}, held: own.ID(), signs: true, ttl: time.Hour, now: start}
		for setting, value := range listed {
			s.settings[setting] = *value
		}
		tc.change(&s)
		p := s.plan()
		var got []string
		if p.keep.Cert != nil {
			got = append(got, "keep")
		}
		if p.create {
			got = append(got, "create")
		}
		for _, setting := range slices.Sorted(maps.Keys(p.change)) {
			sign := "+"
			if p.change[setting] == nil {
				sign = "-"
			}
			got = append(got, sign+names.Replace(setting))
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
