// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
)

// Two bootstraps create two clusters, even with the same CA and name. Otherwise the second would accept a returning server
// of the first.
func TestEachBeginningHasItsID(t *testing.T) {
	g := &Gatherer{cfg: &Options{Cluster: "orders", Logger: hclog.NewNullLogger()}}
	begin := func(word string) Founding {
		return g.bootstrap([]string{"a/" + word}, []quorum.Founder{{Name: "a", Address: "10.0.0.1:8300", Word: word}})
	}
	first, second := begin("1"), begin("2")
	if first.ClusterID == second.ClusterID || first.ClusterID == "" || len(first.Servers) != 1 {
		t.Errorf("%+v and %+v", first, second)
	}
}

func TestSeedWaitsWhileItsClusterMayExist(t *testing.T) {
	ours := announcement{Cluster: "orders", ClusterID: "1"}
	for name, tc := range map[string]struct {
		caller announcement
		after  time.Duration
		expect int // of the other servers
		want   quorum.Step
	}{
		"it has just started":        {want: quorum.Wait},
		"a new server has called":    {caller: announcement{Cluster: "orders"}, after: listenTime, want: quorum.Promise},
		"another cluster has called": {caller: announcement{Cluster: "other", ClusterID: "2"}, after: listenTime, want: quorum.Promise},
		"its cluster has called":     {caller: ours, after: listenTime, want: quorum.Wait},
		"its cluster is gone":        {caller: ours, after: clusterCallTTL, want: quorum.Promise},
		"all have bootstrap_expect":  {caller: ours, expect: 3, want: quorum.Promise},
	} {
		synctest.Test(t, func(t *testing.T) {
			founder := func(name string, expect int) quorum.Founder {
				return quorum.Founder{Name: name, Expect: expect, Assists: true, Set: []string{"a/", "d/", "e/"}}
			}
			g, began := &Gatherer{cfg: &Options{Cluster: "orders"}}, time.Now()
			g.handle(&tc.caller)
			time.Sleep(tc.after)
			others := []quorum.Founder{founder("d", tc.expect), founder("e", tc.expect)}
			if _, got, why := g.decide(founder("a", 3), others, began); got != tc.want {
				t.Errorf("%s: got %d, want %d: %s", name, got, tc.want, why)
			}
		})
	}
}
