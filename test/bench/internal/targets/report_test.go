// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package targets

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/cluster"
)

func samples(values ...float64) (all []Sample) {
	for _, v := range values {
		all = append(all, Sample{Value: v})
	}
	return all
}

func TestVerdict(t *testing.T) {
	faster := Target{Bound: 1.5, AtLeast: true, Relative: true}
	for name, tc := range map[string]struct {
		target         Target
		holdfast, etcd []Sample
		want           Verdict
	}{
		"at the bound":             {Target{Bound: 2}, samples(2), nil, Met},
		"an outlier":               {Target{Bound: 2}, samples(9, 1, 2), nil, Met},
		"the median is above":      {Target{Bound: 2}, samples(1, 3, 3), nil, Missed},
		"a bound of zero":          {Target{}, samples(0), samples(0), Met},
		"one run failed":           {Target{Bound: 2}, append(samples(1, 1), Sample{Failure: "timeout"}), nil, Missed},
		"etcd failed":              {Target{Bound: 2}, samples(1), []Sample{{Failure: "timeout"}}, Met},
		"fast enough":              {faster, samples(150), samples(100), Met},
		"too slow":                 {faster, samples(149), samples(100), Missed},
		"relative, without etcd":   {faster, samples(150), nil, Unknown},
		"relative, etcd has zero":  {faster, samples(150), samples(0), Unknown},
		"relative, an upper bound": {Target{Bound: 0.75, Relative: true}, samples(1), samples(1.2), Missed},
	} {
		if got := newResult(Row{Target: tc.target}, tc.holdfast, tc.etcd).Verdict; got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}

func TestReport(t *testing.T) {
	r := Report{[]Result{
		newResult(Row{Name: "rate", Title: "writes", Topology: cluster.Regions, Unit: PerSecond, Target: Target{1.05, true, true}}, samples(2200, 2100, 900), samples(2000)),
		newResult(Row{Name: "slow", Title: "moved", Topology: cluster.Regions, Unit: Seconds, Target: Target{Bound: 15}}, []Sample{{Value: 20, Failure: "it stays"}}, nil),
	}}
	var text strings.Builder
	if err := r.Write(&text); err != nil {
		t.Fatal(err)
	}
	const want = `regions: round trips a-b 26ms, b-c 40ms, a-c 62ms; 0s added to each sync

row   measurement      runs  peer    holdfast   ratio  target      verdict
rate  regions: writes  3     2000/s  2100/s     x1.05  >= x1.05    met
slow  regions: moved   1     -       20.00 s *  -      <= 15.00 s  missed
* slow, holdfast: it stays
`
	if diff := cmp.Diff(want, text.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if b, err := json.Marshal(r); err != nil || !strings.Contains(string(b), `"ratio":1.05,"verdict":"met"`) {
		t.Errorf("JSON: %s, %v", b, err)
	}
}
