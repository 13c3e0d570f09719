// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
)

const (
	// callerWindow is how long the logs of Consul's servers are followed. With the default rpc_hold_timeout, an agent pauses for less
	// between two attempts of a write.
	callerWindow = 15 * time.Second
	// retryWindows is how many of them the way back waits for agents to give up their writes.
	retryWindows = 3
	// maxNamed is how many callers a refusal names.
	maxNamed = 20
)

// checkSource returns an error if a move would harm Consul's other users.
func (m *Mover) checkSource(ctx context.Context, fence migrate.Fence) error {
	var partners []string
	err := m.persist(ctx, func(ctx context.Context) (err error) {
		partners, err = m.fleet.Partners(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if len(partners) > 0 {
		why := "Consul is federated with " + strings.Join(partners, ", ") + ". The fence would cut them off, and Holdfast cannot join them"
		return refusal(why, "Separate the datacenter from the others first, or migrate all of them with an outage.")
	}
	for i := range fence {
		if fence[i].ReloadsItself() {
			why := fmt.Sprintf("Consul's server %s has auto_reload_config, so it would apply or lift the fence as soon as you change its files", fence[i].Node)
			return refusal(why, "Remove auto_reload_config from the servers of Consul, and restart them one at a time.")
		}
	}
	return nil
}

// awaitNoCallers returns an error if a client calls the servers of a fenced Consul, or an agent keeps sending writes of keys.
// Client nodes report the writes that they have forwarded, but not those from before their restart, or of a client that bypassed them.
func (m *Mover) awaitNoCallers(ctx context.Context) error {
	var callers []migrate.Caller
	for range retryWindows {
		m.options.Progress("Following Consul for %v, to find the clients of its servers and writes that its agents still retry", callerWindow)
		err := m.persist(ctx, func(ctx context.Context) error {
			fence, err := m.fleet.Fence(ctx)
			if err != nil {
				return err
			}
			callers, err = fence.Callers(ctx, callerWindow)
			return err
		})
		if err != nil {
			return err
		}
		if len(callers) == 0 || slices.ContainsFunc(callers, func(c migrate.Caller) bool { return !c.Retries }) {
			break
		}
	}
	return callersRefusal(callers)
}

// callersRefusal returns an error that names each address with one of its requests, or nil without callers.
func callersRefusal(callers []migrate.Caller) error {
	if len(callers) == 0 {
		return nil
	}
	callers = slices.CompactFunc(callers, func(a, b migrate.Caller) bool { return a.Address == b.Address })
	var names []string
	for _, c := range callers[:min(len(callers), maxNamed)] {
		names = append(names, c.String())
	}
	if len(callers) > maxNamed {
		names = append(names, fmt.Sprintf("and %d more", len(callers)-maxNamed))
	}
	why := "clients use Consul without a client node: " + strings.Join(names, ", ")
	return refusal(why, "Point each of them, or its load balancer, at prepared machines, or stop it. Then run the command again.")
}
