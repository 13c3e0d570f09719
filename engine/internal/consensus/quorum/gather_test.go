// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func founder(name string, expect int, set ...string) Founder {
	return Founder{Name: name, Address: name + ":8300", Word: "1", Expect: expect, Assists: true, Set: set}
}

func TestGather(t *testing.T) {
	abc := []string{"a/1", "b/1", "c/1"}
	promised := func(f Founder) Founder { f.Promised = true; return f }
	for _, tc := range []struct {
		name   string
		self   Founder
		others []Founder
		step   Step
		why    string
	}{
		{"alone", founder("a", 1), nil, Promise, ""},
		{"too few", founder("a", 3), []Founder{founder("b", 3)}, Wait, "2 of 3 servers discovered: a, b"},
		{"the others do not see all yet", founder("a", 3), []Founder{founder("b", 3), founder("c", 3, abc...)}, Wait, "discovering each other"},
		{"all see the same", founder("a", 3, abc...), []Founder{founder("b", 3, abc...), founder("c", 3, abc...)}, Promise, ""},
		{"one has not promised", promised(founder("a", 3, abc...)), []Founder{promised(founder("b", 3, abc...)), founder("c", 3, abc...)}, Wait, "about to bootstrap"},
		{"all have promised", promised(founder("a", 3, abc...)), []Founder{promised(founder("b", 3, abc...)), promised(founder("c", 3, abc...))}, Bootstrap, ""},
		{"one more than expected", founder("d", 3), []Founder{founder("a", 3), founder("b", 3), founder("c", 3)}, Wait, "this server joins"},
		{"different bootstrap_expect", founder("a", 3), []Founder{founder("b", 5)}, Wait, "the same bootstrap_expect"},
		{"servers that only join count", founder("c", 3), []Founder{founder("a", 0, abc...), founder("b", 0, abc...)}, Promise, ""},
		{"and take part", founder("a", 0), []Founder{founder("b", 0, abc...), founder("c", 3, abc...)}, Promise, ""},
		{"unless their version cannot", founder("a", 2), []Founder{{Name: "b"}}, Wait, "1 of 2 servers discovered: a"},
		{"or they are not needed", founder("a", 0), []Founder{founder("b", 1)}, Wait, "this server joins"},
		{"they start no bootstrap", founder("a", 0, abc...), []Founder{founder("b", 0, abc...), founder("c", 0, abc...)}, Wait, "set bootstrap_expect"},
		{"they choose no number", founder("a", 0), []Founder{founder("b", 2), founder("c", 3)}, Wait, "the same bootstrap_expect"},
		{"they need unique names", founder("a", 2), []Founder{founder("a", 0)}, Wait, "two servers are named a"},
		{"a late server displaces none", founder("a", 0, abc...), []Founder{promised(founder("b", 3, abc...)), founder("c", 0, abc...), founder("d", 3)}, Promise, ""},
		{"one name twice", founder("a", 3), []Founder{founder("a", 3)}, Wait, "two servers are named a"},
	} {
		if _, step, why := Gather(tc.self, tc.others); step != tc.step || !strings.Contains(why, tc.why) {
			t.Errorf("%s: %v %q, want %v %q", tc.name, step, why, tc.step, tc.why)
		}
	}
}

// No server belongs to two clusters, in any order of starts, responses and restarts. The test fails if Gather does not
// wait for all promises. Each cluster also needs a server with Expect of its own.
func TestClustersShareNoFounder(t *testing.T) {
	founded := 0
	for seed := range uint64(4000) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		n, expect := 1+rnd.IntN(5), 1+rnd.IntN(4)
		all := make([]Founder, n)
		expecting := 0
		for i := range all {
			all[i] = founder(string(rune('a'+i)), 0)
			if seed%2 == 0 || rnd.IntN(3) == 0 {
				all[i].Expect = expect
				expecting++
			}
		}
		clusters := map[string]bool{}
		of := map[string]string{} // the cluster that each server bootstrapped, by name
		var trace []string
		for range 80 {
			i := rnd.IntN(n)
			if _, begun := of[all[i].Name]; begun {
				continue
			}
			if rnd.IntN(30) == 0 && !all[i].Promised {
				all[i].Word, all[i].Set = fmt.Sprint(rnd.IntN(1000)), nil
				trace = append(trace, all[i].Name+" starts again")
				continue
			}
			var others []Founder
			for j := range all {
				if j != i && rnd.IntN(4) > 0 {
					others = append(others, all[j])
				}
			}
			set, step, _ := Gather(all[i], others)
			all[i].Set = set
			trace = append(trace, fmt.Sprintf("%s: %v %v", all[i].Name, step, set))
			switch step {
			case Promise:
				all[i].Promised = true
			case Bootstrap:
				founded++
				cluster := strings.Join(set, ",")
				clusters[cluster] = true
				if len(set) != expect || len(clusters) > expecting {
					t.Fatalf("seed %d: %d servers expect %d, and the clusters are %v\n%s", seed, expecting, expect, clusters, strings.Join(trace, "\n"))
				}
				for _, key := range set {
					name, _, _ := strings.Cut(key, "/")
					if other, ok := of[name]; ok && other != cluster {
						t.Fatalf("seed %d: %s belongs to both %s and %s\n%s", seed, name, other, cluster, strings.Join(trace, "\n"))
					}
					k := slices.IndexFunc(all, func(f Founder) bool { return f.Name == name })
					if !all[k].Promised || strings.Join(all[k].Set, ",") != cluster {
						t.Fatalf("seed %d: %s belongs to %s, but promised %v\n%s", seed, name, cluster, all[k].Set, strings.Join(trace, "\n"))
					}
				}
				of[all[i].Name] = cluster
			}
		}
	}
	if founded < 1000 {
		t.Errorf("only %d clusters were bootstrapped", founded)
	}
}
