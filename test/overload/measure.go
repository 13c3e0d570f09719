// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"
)

// measure runs one round against a new cluster.
func measure(ctx context.Context, o options, r round) *result {
	res := &result{round: r, Rerun: r.flags()}
	duration := cmp.Or(o.duration, shortRun)
	if r.fixed != nil && o.loads != "" {
		duration = cmp.Or(o.duration, longRun)
	}
	c := &cluster{binary: o.holdfast, first: 1, small: true, cpus: o.cpus, clientNode: r.Via == viaClient}
	defer c.stop()
	if !res.check("starting the cluster", c.start(ctx)) {
		return res
	}
	secret, err := c.seed(ctx)
	if err == nil && r.Load == largeLists {
		err = c.seedTables(ctx)
	}
	if !res.check("creating the data", err) {
		return res
	}
	// Health checks of the abusive client connect here, and never get a response.
	unresponsive, err := net.Listen("tcp", flooderIP+":0")
	if !res.check("listening for health checks", err) {
		return res
	}
	defer func() { _ = unresponsive.Close() }() // it accepted nothing
	leader, term, err := c.leader(ctx)
	if !res.check("finding the leader", err) {
		return res
	}
	writer, err := c.startWriter(ctx)
	if !res.check("starting the second client", err) {
		return res
	}
	defer writer.stop()
	res.Idle, err = writer.probe(min(duration/5, 5*time.Second))
	if !res.check("writing to the idle cluster", err) {
		return res
	}

	loading, stop := context.WithCancel(ctx)
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	var t *tally
	if r.fixed != nil {
		t = newTally([]string{r.Load})
		load.Go(func() { r.fixed.run(loading, c, t) })
	} else {
		// An election needs both remaining servers, so it suffices to load one follower.
		nodes := []int{leader, (leader + 1) % servers}
		if c.clientNode {
			nodes = []int{servers, servers}
		}
		t = newTally(namesOf(r.targets))
		f := &flood{round: r, cluster: c, tally: t, examples: examplesFor(c.ip(0), unresponsive.Addr().String()), interval: time.Second / time.Duration(o.rate)}
		f.token = map[string]string{minimalToken: secret, managementToken: c.flooder.token}[r.Token]
		load.Go(func() { f.run(loading, nodes, o.connections) })
	}
	c.observe(ctx, res, writer, duration, leader)
	res.counts, res.PeakMiB = t.close(), c.peakMiB()

	if res.check("under load", c.alive()) {
		leader, after, err := c.leader(ctx)
		if res.check("finding the leader under load", err) {
			if after != term {
				res.fail("an election changed the term from %d to %d", term, after)
			}
			res.Failover, err = c.failover(ctx, leader)
			res.check("replacing the leader", errors.Join(err, c.alive()))
		}
	}
	res.judge()
	return res
}

// observe measures the second client's writes and reads, and runs holdfast status every five seconds and shortly before the end.
func (c *cluster) observe(ctx context.Context, res *result, writer *writer, duration time.Duration, leader int) {
	var wg sync.WaitGroup
	var statusErr, readErr, err error
	wg.Go(func() { res.SlowestRead, readErr = c.probeReads(ctx, duration) })
	wg.Go(func() {
		for last := time.Now().Add(duration * 4 / 5); time.Now().Before(last) && statusErr == nil; {
			pause(ctx, min(time.Until(last), 5*time.Second))
			statusErr = c.status(ctx, leader)
		}
	})
	res.Loaded, err = writer.probe(duration)
	wg.Wait()
	res.check("a write of the second client", err)
	res.check("a read of the second client", readErr)
	res.check("under load", statusErr)
}

func (c *cluster) write(ctx context.Context, node int) error {
	return c.second.call(ctx, http.MethodPut, c.secureAddress(node)+"/v1/kv/second", time.Now().Format(time.StampNano), nil)
}

// probe overwrites a small key through the nodes in turn, with pauses. It returns the highest median latency of a
// node, so that one without load does not hide the others, and the first error.
func (c *cluster) probe(ctx context.Context, duration time.Duration) (slowest millis, first error) {
	ctx, cancel := context.WithTimeout(ctx, duration+10*time.Second)
	defer cancel()
	nodes := len(c.nodes)
	latencies := make([][]millis, nodes)
	for i, end := 0, time.Now().Add(duration); (i < nodes || time.Now().Before(end)) && ctx.Err() == nil; i++ {
		start := time.Now()
		first = cmp.Or(first, c.write(ctx, i%nodes))
		latencies[i%nodes] = append(latencies[i%nodes], millis(time.Since(start)))
		pause(ctx, 10*time.Millisecond)
	}
	for _, l := range latencies {
		slowest = max(slowest, median(l))
	}
	return slowest, first
}

// probeReads reads a key, a list of keys and a filtered service through the nodes in turn, with pauses. It returns the highest
// latency, and the first error.
func (c *cluster) probeReads(ctx context.Context, duration time.Duration) (slowest millis, first error) {
	ctx, cancel := context.WithTimeout(ctx, duration+10*time.Second)
	defer cancel()
	for i, end := 0, time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; i++ {
		paths := []string{
			"/v1/kv/second",
			"/v1/kv/" + readName + "/small/?recurse",
			"/v1/health/service/" + readName + "?filter=" + url.QueryEscape(fmt.Sprint("Service.Port != ", i+1)), // no other request shares it
		}
		start := time.Now()
		target := c.secureAddress(i/len(paths)%len(c.nodes)) + paths[i%len(paths)]
		first = cmp.Or(first, c.second.call(ctx, http.MethodGet, target, "", nil))
		slowest = max(slowest, millis(time.Since(start)))
		pause(ctx, 100*time.Millisecond)
	}
	return slowest, first
}

// failover kills the leader, and returns the time until the next server accepts a write.
func (c *cluster) failover(ctx context.Context, leader int) (millis, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	start := time.Now()
	if err := c.kill(leader); err != nil {
		return 0, err
	}
	<-c.nodes[leader].Done() // so that it cannot commit the write
	for {
		if err := c.write(ctx, (leader+1)%servers); err == nil || ctx.Err() != nil {
			return millis(time.Since(start)), err
		}
		pause(ctx, 10*time.Millisecond)
	}
}
