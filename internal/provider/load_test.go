// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/terraform"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/pace"
)

// clients is the number of concurrent writers. Their preferred nodes are spread over the cluster.
const clients = 12

// writeTimeout limits each write, from when it is sent.
const writeTimeout = 30 * time.Second

// underWrites returns a function that starts 200 writes per second through all nodes, and a check that stops them. The
// check requires that no write failed and that every acknowledged write is readable. Like any API client, the writers
// try the next node if one does not respond. Latency is logged but not asserted, because other tests run concurrently.
func (s *site) underWrites() (begin func(), check resource.TestCheckFunc) {
	var (
		load *pace.Load
		all  []*api.Client
		mu   sync.Mutex
		ops  []pace.Op
	)
	key := func(client, seq int) string { return fmt.Sprintf("load/%d/%d", client, seq%100) }
	begin = func() {
		s.t.Helper()
		var addresses []string
		for _, n := range s.nodes() {
			if n.EngineRunning() {
				addresses = append(addresses, n.Status.Engine.HTTPAddress)
			}
		}
		slices.Sort(addresses)
		for i := range clients {
			first := i % len(addresses)
			c, err := api.New(api.Config{Addresses: append(slices.Clone(addresses[first:]), addresses[:first]...)})
			if err != nil {
				s.t.Fatal(err)
			}
			all = append(all, c)
			s.t.Cleanup(c.Close)
		}
		var err error
		load, err = pace.Start(context.WithoutCancel(s.t.Context()), pace.Plan{Clients: clients, Rate: 200},
			func(ctx context.Context, client, seq int) error {
				// On a busy machine, the load ends with a backlog. That must not cancel a write that has been sent.
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
				defer cancel()
				return all[client].Put(ctx, key(client, seq), fmt.Append(nil, seq), api.Write{})
			}, func(op pace.Op) {
				mu.Lock()
				defer mu.Unlock()
				ops = append(ops, op)
			})
		if err != nil {
			s.t.Fatal(err)
		}
	}
	return begin, func(*terraform.State) error {
		unsent := load.Stop(5 * time.Second)
		newest := map[string]int{}
		maybe := map[string][]string{} // values of writes with an unknown outcome
		var errs []error
		var waited []time.Duration
		for _, op := range ops {
			waited = append(waited, op.Latency())
			if errors.Is(op.Err, api.ErrOutcomeUnknown) && s.killed {
				maybe[key(op.Client, op.Seq)] = append(maybe[key(op.Client, op.Seq)], fmt.Sprint(op.Seq))
				continue
			}
			if op.Err != nil {
				errs = append(errs, fmt.Errorf("write %d of client %d: %w", op.Seq, op.Client, op.Err))
				continue
			}
			newest[key(op.Client, op.Seq)] = max(newest[key(op.Client, op.Seq)], op.Seq)
		}
		for key, seq := range newest {
			got, err := all[0].GetValue(s.t.Context(), key, api.Read{Consistency: api.Consistent})
			if err != nil {
				errs = append(errs, fmt.Errorf("reading %s: %w", key, err))
			} else if string(got) != fmt.Sprint(seq) && !slices.Contains(maybe[key], string(got)) {
				errs = append(errs, fmt.Errorf("%s is %q, not %d", key, got, seq))
			}
		}
		slices.Sort(waited)
		if len(waited) == 0 {
			return errors.New("nothing was written")
		}
		s.t.Logf("%d writes, %d unsent: median %v, p99 %v, longest %v", len(waited), unsent, waited[len(waited)/2], waited[len(waited)*99/100], waited[len(waited)-1])
		return errors.Join(errs...)
	}
}
