// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// Marker is a key that exists in every new cluster.
const Marker = "marker"

// Leader returns the server that reports being the leader in the highest term. All servers must be running.
func (c *Cluster) Leader(ctx context.Context) (leader int, status Status, err error) {
	var all []Status
	for _, s := range c.servers {
		own, err := s.client.Status(ctx)
		if err != nil {
			return 0, Status{}, err
		}
		all = append(all, own)
	}
	leader, err = harness.Leader(all)
	if err != nil {
		return 0, Status{}, err
	}
	return leader, all[leader], nil
}

// Visible writes through one server, and returns the time from the response until another server has the value.
// If that takes longer than limit, it returns limit and an error.
func (c *Cluster) Visible(ctx context.Context, through, at int, limit time.Duration) (time.Duration, error) {
	want := time.Now().String()
	writing, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := c.Client(through).Put(writing, Marker, []byte(want)); err != nil {
		return limit, err
	}
	interval := max(c.Topology.AC/10, 250*time.Microsecond)
	return wait.Poll(ctx, interval, limit, func(ctx context.Context) error {
		got, err := c.Client(at).Local(ctx, Marker)
		if err == nil && got != want {
			err = fmt.Errorf("server %s has not applied the write", Name(at))
		}
		return err
	})
}

func (c *Cluster) awaitReady(ctx context.Context) error {
	_, err := wait.Poll(ctx, 100*time.Millisecond, time.Minute, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		leader, _, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		for i, s := range c.servers {
			if _, err := c.Visible(ctx, leader, i, time.Second); err != nil {
				return err
			}
			if status, err := s.client.Status(ctx); err != nil || s.side != "" && !status.Armed {
				return cmp.Or(err, fmt.Errorf("the side disk of server %s is not armed", s.name))
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("the cluster did not become ready: %w", err)
	}
	return c.PlaceLeader(ctx)
}

// PlaceLeader makes A the leader, unless the cluster has Options.AnyLeader.
func (c *Cluster) PlaceLeader(ctx context.Context) error {
	_, err := wait.Poll(ctx, 100*time.Millisecond, time.Minute, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		leader, _, err := c.Leader(ctx)
		if err != nil || leader == A || c.anyLeader {
			return err
		}
		to, err := c.Client(A).Status(ctx)
		if err == nil {
			err = c.Client(leader).Transfer(ctx, to)
		}
		return errors.Join(fmt.Errorf("server %s is the leader instead of a", Name(leader)), err)
	})
	return err
}
