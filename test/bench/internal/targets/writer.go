// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package targets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/pace"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
)

const (
	smallValue   = 256
	keys         = 100
	writeTimeout = 10 * time.Second
)

// writer writes at a steady rate, whether or not earlier writes have completed. It does not retry.
type writer struct {
	load *pace.Load
	once sync.Once
	mu   sync.Mutex
	ops  []pace.Op
}

// startWriter writes through the servers in turn, and returns after the warm-up.
func startWriter(ctx context.Context, p *Plan, c *cluster.Cluster, rate float64, through ...int) (*writer, error) {
	var clients []cluster.Client
	for _, server := range through {
		clients = append(clients, c.Client(server))
	}
	if err := prepare(ctx, c, clients...); err != nil {
		return nil, err
	}
	w, value := &writer{}, make([]byte, smallValue)
	plan := pace.Plan{Clients: min(int(rate*writeTimeout.Seconds()), 1000), Rate: rate, Timeout: writeTimeout}
	var err error
	w.load, err = pace.Start(ctx, plan, func(ctx context.Context, client, _ int) error {
		return clients[client%len(clients)].Put(ctx, load.Key(client%keys), load.Varied(value))
	}, func(op pace.Op) {
		op.Due = op.Sent // a late timer is not the store's latency
		w.mu.Lock()
		defer w.mu.Unlock()
		w.ops = append(w.ops, op)
	})
	if err != nil {
		return nil, err
	}
	sleep(ctx, p.Warmup)
	return w, nil
}

// prepare fills the clients' connection pools, so that no TLS handshake is measured. On a busy machine, the
// handshakes can cost A its leadership, so it then places the leader again. Their CPU time does not count in
// Sample.Busy.
func prepare(ctx context.Context, c *cluster.Cluster, clients ...cluster.Client) error {
	n := cluster.Connections * len(clients)
	_, err := load.Run(ctx, load.Spec{Operation: load.Fill, Clients: n, Keys: n, Timeout: writeTimeout}, func(i int) load.Client { return clients[i%len(clients)] })
	if err != nil {
		return err
	}
	return errors.Join(c.PlaceLeader(ctx), c.ResetBusy())
}

// since returns the writes that have completed after a time.
func (w *writer) since(t time.Time) []pace.Op {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.ops), func(op pace.Op) bool { return op.Ended.Before(t) })
}

// stop waits for the writes in flight for at most grace. Later calls do nothing.
func (w *writer) stop(grace time.Duration) { w.once.Do(func() { w.load.Stop(grace) }) }

// summarize returns the latencies of writes, and a sample with their failures.
func summarize(ops []pace.Op) (pace.Summary, Sample) {
	s := pace.Summarize(ops)
	if i := slices.IndexFunc(ops, func(op pace.Op) bool { return op.Err != nil }); i >= 0 {
		return s, Sample{Failure: fmt.Sprintf("%d of %d writes failed: %v", s.Errors, len(ops), ops[i].Err)}
	}
	return s, Sample{}
}

// sleep returns early if ctx is canceled. Plan.Run then discards the sample.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
