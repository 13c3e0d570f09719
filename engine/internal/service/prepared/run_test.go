// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package prepared

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// datacenter is a fake remote datacenter with one instance of a service. far is its round-trip time; with 0 it never
// responds.
type datacenter struct {
	far     time.Duration
	service string
	asked   int
}

// RoundTrip implements http.RoundTripper.
func (d *datacenter) RoundTrip(r *http.Request) (*http.Response, error) {
	if d.far == 0 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	time.Sleep(d.far)
	var answer any = []string{}
	if name, ok := strings.CutPrefix(r.URL.Path, "/v1/health/service/"); ok {
		d.asked++
		if r.Header.Get("X-Consul-Token") != "secret" || r.URL.RawQuery != "stale" {
			return nil, errors.New("the token or the consistency mode was not forwarded")
		}
		if name == d.service {
			answer = []api.ServiceEntry{{Node: api.Node{Node: "there"}}}
		}
	}
	b, err := json.Marshal(answer)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(string(b)))}, err
}

// machine returns a state machine with the given queries, and one instance of "web" for each address in services.
func machine(t testing.TB, queries []string, services ...string) *kv.StateMachine {
	t.Helper()
	m := kv.New()
	cmds := []kv.Command{{Op: kv.OpLevel, Index: kv.LatestLevel()}}
	add := func(c kv.Command, err error) {
		if err != nil {
			t.Fatal(err)
		}
		cmds = append(cmds, c)
	}
	for _, name := range services {
		add(kv.Register(&api.CatalogRegistration{Node: "on-" + name, Address: name, Service: &api.NodeService{Service: "web"}}))
	}
	for _, text := range queries {
		q := define(t, text)
		add(kv.ChangeObjects(kv.Queries.Set(&kv.Object{Name: "id-of-" + q.Name, Alias: Alias(q), JSON: []byte(text)})))
	}
	if _, err := m.Apply(kv.AppendBatch(nil, cmds...)); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestRun(t *testing.T) {
	m := machine(t, []string{
		`{"Name": "web", "Service": {"Service": "web"}}`,
		`{"Name": "here", "Service": {"Service": "web", "Near": "_agent"}}`,
		`{"Name": "client", "Service": {"Service": "web", "Near": "_ip"}}`,
		`{"Name": "near", "Service": {"Service": "far-off", "Failover": {"NearestN": 1}}}`,
		`{"Name": "nearer", "Service": {"Service": "close", "Failover": {"NearestN": 3}}}`,
		`{"Name": "named", "Service": {"Service": "far-off", "Failover": {"Datacenters": ["silent", "unknown", "far"]}}}`,
	}, "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5")
	type result struct {
		First              string
		Nodes, Failovers   int
		Datacenter, Failed string
	}
	for _, tc := range []struct {
		ask  Request
		want result
	}{
		{Request{Name: "here", Agent: "on-10.0.0.3"}, result{"on-10.0.0.3", 5, 0, "dc1", ""}},
		{Request{Name: "here", Agent: "on-10.0.0.3", Near: "ON-10.0.0.5", Limit: 2}, result{"on-10.0.0.5", 2, 0, "dc1", ""}},
		{Request{Name: "client", Agent: "on-10.0.0.3", Address: netip.MustParseAddr("10.0.0.4")}, result{"on-10.0.0.4", 5, 0, "dc1", ""}},
		{Request{Name: "client", Agent: "on-10.0.0.3", Address: netip.MustParseAddr("127.0.0.1")}, result{"on-10.0.0.3", 5, 0, "dc1", ""}},
		{Request{Name: "client", Agent: "on-10.0.0.3"}, result{"on-10.0.0.3", 5, 0, "dc1", ""}},
		{Request{Name: "id-of-here", Agent: "on-10.0.0.2", Limit: 9}, result{"on-10.0.0.2", 5, 0, "dc1", ""}},
		{Request{Name: "near"}, result{"", 0, 1, "dc1", ""}}, // only the nearest datacenter is queried
		{Request{Name: "nearer"}, result{"there", 1, 1, "close", ""}},
		{Request{Name: "named"}, result{"there", 1, 2, "far", ""}},
		{Request{Name: "none"}, result{Failed: ErrNotFound.Error()}},
	} {
		synctest.Test(t, func(t *testing.T) {
			run := Runner{Datacenter: "dc1", Coordinates: func() proximity.Map { return nil }, Others: fixedOthers(map[string]*datacenter{
				"far": {far: 90 * time.Millisecond, service: "far-off"}, "close": {far: 10 * time.Millisecond, service: "close"}, "silent": {},
			})}
			tc.ask.Header, tc.ask.Query = http.Header{"X-Consul-Token": {"secret"}}, "stale"
			var got result
			found, err := run.Run(t.Context(), acl.ReadableCatalog{All: m.Catalog()}, &tc.ask)
			if err != nil {
				got.Failed = err.Error()
			} else {
				got.Nodes, got.Failovers, got.Datacenter = len(found.Nodes), found.Failovers, found.Datacenter
				if len(found.Nodes) > 0 {
					got.First = found.Nodes[0].Node.Node
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("%+v: %s", tc.ask, diff)
			}
			if tc.want.Failovers == 2 { // the unresponsive datacenter is tried last for a while
				for _, wait := range []time.Duration{0, unresponsivePenalty} {
					time.Sleep(wait)
					begun := time.Now()
					found, err = run.Run(t.Context(), acl.ReadableCatalog{All: m.Catalog()}, &tc.ask)
					if took := time.Since(begun); err != nil || found.Datacenter != "far" || (took < remoteTimeout) != (wait == 0) {
						t.Errorf("after %v it took %v: %+v, %v", wait, took, found, err)
					}
				}
			}
		})
	}
	// Without Near, results are shuffled to spread the load.
	first := map[string]bool{}
	for range 200 {
		found, err := (&Runner{}).Run(t.Context(), acl.ReadableCatalog{All: m.Catalog()}, &Request{Name: "web"})
		if err != nil {
			t.Fatal(err)
		}
		first[found.Nodes[0].Node.Node] = true
	}
	if len(first) != 5 {
		t.Errorf("200 clients found only %v first", first)
	}
}

// Concurrent callers share one measurement, and a canceled caller does not start another.
func TestDistances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := fixedOthers(map[string]*datacenter{"far": {far: 90 * time.Millisecond}, "silent": {}})
		begun := time.Now()
		done := make(chan map[string]time.Duration) // one result per caller
		for range 3 {
			go func() { done <- o.Distances(t.Context()) }()
		}
		for range 3 {
			if diff := cmp.Diff(map[string]time.Duration{"far": 90 * time.Millisecond, "silent": Unknown}, <-done); diff != "" {
				t.Error(diff)
			}
		}
		if took := time.Since(begun); took != remoteTimeout {
			t.Errorf("it took %v", took)
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		time.Sleep(measureEvery)
		if o.Distances(gone); time.Since(begun) != remoteTimeout+measureEvery {
			t.Error("a canceled caller started a measurement")
		}
	})
}

// BenchmarkRun selects the nearest of five instances.
func BenchmarkRun(b *testing.B) {
	m := machine(b, []string{
		`{"Name": "plain", "Service": {"Service": "web", "Near": "_agent"}}`,
		`{"Name": "find-", "Template": {"Type": "name_prefix_match", "Regexp": "^find-(.+)-([a-z]+)$"}, "Service": {"Service": "${match(1)}", "Near": "_agent"}}`,
	}, "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5")
	run := Runner{Coordinates: func() proximity.Map { return nil }}
	for _, name := range []string{"plain", "find-web-eu"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if found, err := run.Run(b.Context(), acl.ReadableCatalog{All: m.Catalog()}, &Request{Name: name, Agent: "on-10.0.0.3", Limit: 1}); err != nil || found.Nodes[0].Node.Node != "on-10.0.0.3" {
					b.Fatal(found, err)
				}
			}
		})
	}
}

func fixedOthers(all map[string]*datacenter) *Others {
	return NewOthers(func() map[string]*datacenter { return all })
}

func TestNewDatacenterIsMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := map[string]*datacenter{}
		o := fixedOthers(all)
		o.Distances(t.Context())
		all["far"] = &datacenter{far: 90 * time.Millisecond}
		if got := o.Distances(t.Context()); got["far"] != 90*time.Millisecond {
			t.Errorf("the distances are %v", got)
		}
	})
}
