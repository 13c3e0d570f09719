// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package divergence

import (
	"bytes"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var start = time.Unix(1e9, 0)

func digest(index uint64, keys rune) *Digest {
	return NewDigest(index, Salt{}, map[string]uint64{"keys": uint64(keys), "acl": 1}, 0)
}

// monitorOf returns the monitor of server a after marker 10. Each letter of states is the state
// of a server a, b, ..., or - if it has not reported.
func monitorOf(states, nonVoters string) *Monitor {
	m, votes := NewMonitor("a", start), map[string]bool{}
	for i := range states {
		id := string(rune('a' + i))
		votes[id] = !strings.Contains(nonVoters, id)
	}
	m.SetServers(votes)
	m.Marked(10, start)
	for i, state := range states {
		if i == 0 {
			m.Hashed(digest(10, state))
		} else if state != '-' {
			m.Receive(&Report{Server: string(rune('a' + i)), Applied: 10, Marker: 10, Digest: digest(10, state)})
		}
	}
	return m
}

// verdict has = for each matching peer, ! for a diverged one and ? for one that differs without a majority.
func verdict(m *Monitor) string {
	if m.Compare() != nil {
		return "quarantine"
	}
	s, out := m.Status(), bytes.Repeat([]byte("-"), len(m.peers))
	for _, id := range s.Matching {
		out[id[0]-'b'] = '='
	}
	for id, d := range s.Differs {
		out[id[0]-'b'] = map[bool]byte{true: '!', false: '?'}[d.Diverged]
	}
	return string(out)
}

func TestCompare(t *testing.T) {
	for _, tc := range []struct{ states, nonVoters, want string }{
		{"xxx", "", "=="},
		{"x--", "", "--"},
		{"xxy", "", "=!"},
		{"yxx", "", "quarantine"},
		{"xy", "", "?"},
		{"xy-", "", "?-"},
		{"xyz", "", "??"},
		{"xxyy", "", "=??"},
		{"yxx--", "", "??--"},
		{"yyxxx", "", "quarantine"},
		{"yx-xx", "de", "?-??"},
		{"xxyyy", "de", "=!!!"},
		{"yxx-", "a", "quarantine"},
		{"xxy-", "a", "=?-"},
	} {
		if got := verdict(monitorOf(tc.states, tc.nonVoters)); got != tc.want {
			t.Errorf("states %s, non-voters %q: %s, want %s", tc.states, tc.nonVoters, got, tc.want)
		}
	}
}

func TestCompareOverTime(t *testing.T) {
	hash := func(m *Monitor, index uint64, state rune) { m.Marked(index, start); m.Hashed(digest(index, state)) }
	report := func(m *Monitor, ids string, index uint64, state rune) {
		for _, id := range ids {
			m.Receive(&Report{Server: string(id), Digest: digest(index, state)})
		}
	}
	quarantined := &Report{Server: "c", Quarantine: monitorOf("yxx", "").Compare()}
	for name, tc := range map[string]struct {
		states string
		then   func(*Monitor)
		want   string
	}{
		"different indexes are not compared":    {"x--", func(m *Monitor) { report(m, "bc", 20, 'y') }, "--"},
		"non-members do not count":              {"x--", func(m *Monitor) { report(m, "def", 10, 'y') }, "--"},
		"a lagging server is compared":          {"xxx", func(m *Monitor) { report(m, "bc", 20, 'x'); report(m, "bc", 30, 'x'); hash(m, 20, 'y') }, "quarantine"},
		"a replaced state is not judged":        {"y--", func(m *Monitor) { m.Restored(); m.Hashed(digest(10, 'y')); report(m, "bc", 10, 'x') }, "--"},
		"a difference outlasts the next marker": {"xxy", func(m *Monitor) { hash(m, 20, 'x') }, "-!"},
		"a match clears it":                     {"xxy", func(m *Monitor) { hash(m, 20, 'x'); report(m, "c", 20, 'x') }, "-="},
		"removal clears it":                     {"xxy", func(m *Monitor) { m.SetServers(map[string]bool{"a": true, "b": true}) }, "="},
		"a peer reports its quarantine":         {"x--", func(m *Monitor) { m.Receive(quarantined) }, "-!"},
		"a peer is released":                    {"xxy", func(m *Monitor) { m.Receive(quarantined); m.Receive(&Report{Server: "c"}) }, "=-"},
	} {
		m := monitorOf(tc.states, "")
		m.Compare()
		tc.then(m)
		if got := verdict(m); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestDue(t *testing.T) {
	const never = 48 * time.Hour
	from := func(r Report) func(*Monitor) { return func(m *Monitor) { r.Server = "b"; m.Receive(&r) } }
	slow := &Digest{Index: 10, Cost: 3 * time.Second}
	nothing := func(*Monitor) {}
	for name, tc := range map[string]struct {
		setup      func(*Monitor)
		interval   time.Duration
		changed    bool
		partitions int
		want       time.Duration
	}{
		"writes":                      {nothing, time.Minute, true, 1, time.Minute},
		"idle":                        {nothing, time.Minute, false, 1, never},
		"disabled":                    {(*Monitor).Restored, 0, true, 1, never},
		"single server":               {func(m *Monitor) { m.SetServers(map[string]bool{"a": true}) }, time.Minute, true, 1, never},
		"leader has no hash":          {(*Monitor).Restored, time.Minute, false, 1, soon},
		"leader is hashing":           {func(m *Monitor) { m.Marked(20, start) }, time.Minute, true, 1, never},
		"peer skipped the marker":     {from(Report{Applied: 10}), time.Minute, false, 1, soon},
		"peer is before the marker":   {from(Report{Applied: 9}), time.Minute, false, 1, never},
		"slow peer":                   {from(Report{Marker: 10, Digest: slow}), time.Minute, true, 1, 10 * time.Minute},
		"slow leader, two partitions": {func(m *Monitor) { m.Hashed(slow) }, time.Minute, true, 2, 20 * time.Minute},
	} {
		m := monitorOf("xx-", "")
		tc.setup(m)
		due := func(after time.Duration) bool { return m.Due(start.Add(after), tc.interval, tc.changed, tc.partitions) }
		if due(tc.want-1) || due(tc.want) == (tc.want == never) {
			t.Errorf("%s: due just before %v: %t, at that time: %t", name, tc.want, due(tc.want-1), due(tc.want))
		}
	}
}

func TestCostIgnoresPauses(t *testing.T) {
	if paused, normal := Cost(time.Minute, 1e6), Cost(time.Millisecond, 1e6); paused != 50*time.Millisecond || normal != time.Millisecond {
		t.Errorf("paused: %v, normal: %v", paused, normal)
	}
}

func TestDigestIsSalted(t *testing.T) {
	sums := map[string]uint64{"acl": 1}
	if a, b := NewDigest(1, Salt{1}, sums, 0), NewDigest(1, Salt{2}, sums, 0); a.Hash == b.Hash || a.Tables["acl"] == b.Tables["acl"] {
		t.Errorf("%+v and %+v", a, b)
	}
}

// The file pins both the record's format and the hash function, which other versions must share.
func TestQuarantineVersion1(t *testing.T) {
	data, err := os.ReadFile("testdata/diverged.v1.json")
	if err != nil {
		t.Fatal(err)
	}
	got, err := ParseQuarantine(data)
	if d := cmp.Diff(monitorOf("yxx", "").Compare(), got); err != nil || d != "" {
		t.Fatal(err, d)
	}
	if text := got.Difference().String(); text != "at raft index 10 these tables differ: keys" {
		t.Error(text)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(Marker(Salt{1}))
	f.Add([]byte(`{"version":1,"own":{"index":3,"tables":{"keys":"00"}}}`))
	f.Add([]byte(`{"server":"b","quarantine":{},"digest":{"index":10}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if salt, ok := ParseMarker(data); ok && !bytes.Equal(Marker(salt), data) {
			t.Errorf("marker %q does not round-trip", data)
		}
		if q, err := ParseQuarantine(data); err == nil && !q.Difference().Diverged {
			t.Errorf("%q is not a divergence", data)
		}
		if r := new(Report); json.Unmarshal(data, r) == nil {
			m := monitorOf("xxx", "")
			if m.Receive(r); m.Compare() != nil {
				t.Errorf("the single report %q causes a quarantine", data)
			}
		}
	})
}
