// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
)

// churn returns the size of the catalog that changes. By default it has 20,000 instances, of which the large service has 3,000.
func (s size) churn() size {
	return size{Nodes: s.Nodes * 2 / 5, Large: s.Nodes * 3 / 10, Medium: s.Medium}
}

func churnWorkloads(s size) []workload {
	s = s.churn()
	changing := fmt.Sprintf("with a filter, after each change among %d instances", s.Nodes*slots)
	services := s.serviceNames("&filter="+url.QueryEscape(`ServiceMeta.version == "1"`), func(node int) bool { return version(node) == "1" })
	ofMedium := checks("any?stale&filter="+url.QueryEscape(fmt.Sprintf("ServiceName == %q", s.medium().name)), s.Medium,
		func(c check) bool { return c.ServiceName == s.medium().name })
	all := []workload{
		{
			name: "churn/services-filter", title: "catalog/services " + changing,
			measure: readAfterChanges(services), targets: goals{cpuPerRequest: better(3)},
		},
		{
			name: "churn/checks-filter", title: "health/state/any " + changing,
			measure: readAfterChanges(ofMedium), targets: goals{cpuPerRequest: better(3)},
		},
		{
			name: "churn/deployment", measure: deploymentCost, targets: goals{allCPU: better(10)},
			title: fmt.Sprintf("a deployment of %d instances at %d changes per second, one watcher per client node", s.Large, deploymentRate),
		},
		{
			name: "churn/other-read", title: "a stale read of another service at a client node meanwhile",
			measure: readDuringDeployment, targets: goals{slowdown: atMost(2)},
		},
	}
	for i := range all {
		all[i].stage = churnStage
		all[i].measure = withChurnCatalog(all[i].measure)
	}
	return all
}

// withChurnCatalog is withCatalog for the cluster of churnStage.
func withChurnCatalog(measure measurement) measurement {
	return func(ctx context.Context, t *trial) error {
		if !t.hasCatalog {
			t.size = t.size.churn()
		}
		return withCatalog(measure)(ctx, t)
	}
}

// release returns the registration of an instance in a numbered release, which changes its port and the output of its check.
func (s size) release(node, slot, number int) object {
	instance, check := s.instance(node, slot)
	instance["Port"] = 20_000 + number%10_000
	check["Output"] = releaseOutput(number)
	return object{"Node": nodeName(node), "SkipNodeUpdate": true, "Service": instance, "Check": check}
}

func releaseOutput(number int) string { return fmt.Sprint(passingOutput, ", release ", number) }

// readAfterChanges registers another release of an instance of the medium service before each stale read at a follower. The
// follower's CPU time includes applying the change.
func readAfterChanges(q query) measurement {
	return func(ctx context.Context, t *trial) error {
		leader, follower, err := t.roles(ctx)
		if err != nil {
			return err
		}
		return t.runLoad(ctx, load{clients: 1, payers: []*node{follower}, request: func(ctx context.Context, _, i int) error {
			t.releases++
			if err := t.app(leader).write(ctx, "/v1/catalog/register", t.size.release(i%t.size.Medium, mediumSlot, t.releases)); err != nil {
				return err
			}
			if err := t.awaitRelease(ctx, follower, i%t.size.Medium); err != nil {
				return err
			}
			return t.app(follower).expect(ctx, q.path, q.parse, q.want)
		}})
	}
}

// awaitRelease waits until a server has applied the last release, so that its next read cannot reuse an earlier response.
func (t *trial) awaitRelease(ctx context.Context, server *node, node int) error {
	return t.await(ctx, "replication", func(ctx context.Context) error {
		var got []check
		err := t.app(server).get(ctx, "/v1/health/node/"+nodeName(node)+"?stale", &got)
		if err == nil && !hasRelease(got, t.releases) {
			err = errors.New("the server lacks the last change")
		}
		return err
	})
}

func hasRelease(checks []check, number int) bool {
	return slices.ContainsFunc(checks, func(c check) bool { return c.Output == releaseOutput(number) })
}
