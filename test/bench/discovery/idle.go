// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
)

// A role selects a node.
type role string

const (
	leaderRole   role = "leader"
	followerRole role = "follower"
	clientRole   role = "client node"
)

func (r role) cpu() figure { return figure{string(r) + ": CPU", perSecondCPU} }

// idle measures nodes while no client sends requests.
func idle(roles ...role) measurement {
	return func(ctx context.Context, t *trial) error {
		leader, follower, err := t.roles(ctx)
		if err != nil {
			return err
		}
		nodes := map[role]*node{leaderRole: leader, followerRole: follower, clientRole: t.plainClient()}
		usage := func() map[role]harness.Usage {
			all := map[role]harness.Usage{}
			for _, r := range roles {
				all[r], _ = harness.Total(nodes[r].Process) // exited reports a node that has exited
			}
			return all
		}
		if err := sleep(ctx, 4*t.duration); err != nil { // until the work that follows a start is done
			return err
		}
		return t.repeat(ctx, func() error {
			start, before := time.Now(), usage()
			if err := sleep(ctx, 3*t.duration); err != nil {
				return err
			}
			after, seconds := usage(), time.Since(start).Seconds()
			for _, r := range roles {
				t.record(r.cpu(), milliseconds(after[r].CPU-before[r].CPU)/seconds)
				t.record(figure{string(r) + ": wake-ups per second", count}, float64(after[r].Sleeps-before[r].Sleeps)/seconds)
				t.record(figure{string(r) + ": resident memory", megabytes}, float64(after[r].Resident)/1e6)
			}
			return nil
		})
	}
}
