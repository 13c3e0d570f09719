// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hostkeys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
)

// A machine's host keys are the first of these that exists:
//
//  1. the node's configured keys;
//  2. the keys that are pinned to the instance's ID in its metadata;
//  3. the keys that the machine publishes; see package hostkeys.
//
// Ensure pins the keys once it has logged in with them, which is before anything else runs on a new machine. From then on,
// what the machine publishes is ignored.

// overrideHostKeys applies the configured host keys to all platforms of the location, because they share their connections.
func (s *site) overrideHostKeys(nodes map[string]machines.Node) {
	s.lookupMu.Lock()
	defer s.lookupMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, n := range nodes {
		if !slices.Equal(n.HostKeys, s.mu.overrides[name]) {
			s.mu.overrides[name] = n.HostKeys
			s.mu.wayConfig, s.lastLookup = nil, time.Time{} // the next use reconnects
		}
	}
}

// fixedKeys returns a machine's configured or pinned host keys, or nil.
func (s *site) fixedKeys(i model.Instance) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if keys := s.mu.overrides[i.Node()]; len(keys) > 0 {
		return keys
	}
	return i.PinnedKeys()
}

// hostKeys returns the host keys of the running machines, by node. If wait is set, a machine that publishes no key within
// BootTimeout is an error. Otherwise a machine without keys is omitted.
func (p *Platform) hostKeys(ctx context.Context, instances []model.Instance, wait bool) (map[string][]string, error) {
	out := map[string][]string{}
	var mu sync.Mutex // guards out and failures
	var failures model.Problems
	var wg sync.WaitGroup
	for _, i := range instances {
		if i.Status != "RUNNING" {
			continue
		}
		wg.Go(func() {
			keys, err := p.keysOf(ctx, i, wait)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failures.Add(platform.NodeError{Node: i.Node(), Err: err})
			} else if len(keys) > 0 {
				out[i.Node()] = keys
			}
		})
	}
	wg.Wait()
	return out, failures.Join("the machines do not publish their host keys")
}

// keysOf returns the host keys of one machine.
func (p *Platform) keysOf(ctx context.Context, i model.Instance, wait bool) ([]string, error) {
	if keys := p.fixedKeys(i); len(keys) > 0 {
		return keys, nil
	}
	if keys := p.published.Cached(i); len(keys) > 0 {
		return keys, nil
	}
	if !wait {
		return p.published.Try(ctx, p.keySource(i, p.sshNode(i))), nil
	}
	p.progress.Step("node %s: waiting for machine %s to publish its host keys", i.Node(), i.Name)
	return p.published.Await(ctx, p.keySource(i, p.sshNode(i)), p.cfg.BootTimeout)
}

// keySource returns the machine as a source of host keys.
func (p *Platform) keySource(i model.Instance, login ssh.Node) hostkeys.Machine {
	return hostkeys.Machine{Instance: i, Announce: func(ctx context.Context, marker string) error {
		return p.cfg.Announce(ctx, login, p.cfg.Access, marker)
	}}
}

// pinHostKeys pins the keys with which the machines were reached. A failure is an error, because a missing pin is not drift
// and no later plan would show it.
//
// The exception is a refusal to pin published keys, which is only reported. It concerns machines from before 0.3.0, whose
// metadata the operator never had to change; creating a machine needs the same permissions.
func (p *Platform) pinHostKeys(ctx context.Context, instances []model.Instance) error {
	var mu sync.Mutex // guards failures
	var failures model.Problems
	var wg sync.WaitGroup
	for _, i := range instances {
		keys := p.fixedKeys(i)
		published := len(keys) == 0
		if published {
			keys = p.published.Cached(i)
		}
		if len(keys) == 0 || slices.Equal(keys, i.PinnedKeys()) {
			continue
		}
		wg.Go(func() {
			switch err := p.client.PinHostKeys(ctx, i, keys); {
			case err == nil:
			case published && (errors.Is(err, model.ErrPermission) || errors.Is(err, model.ErrPolicy)):
				p.progress.Step("node %s: the host keys of machine %s are not pinned: %v", i.Node(), i.Name, err)
			default:
				mu.Lock()
				defer mu.Unlock()
				failures.Add(platform.NodeError{Node: i.Node(), Err: compute.WithAdvice("set the metadata of machine "+i.Name, err)})
			}
		})
	}
	wg.Wait()
	return failures.Join("not all host keys are pinned")
}

// withSerial adds the last serial console output of every unreachable machine to err.
func (p *Platform) withSerial(ctx context.Context, err error, way model.Connected, instances []model.Instance) error {
	machines, lookErr := way.Observe(ctx)
	if lookErr != nil {
		return err
	}
	var tails []error
	for _, i := range instances {
		if m, ok := machines[i.Node()]; ok && len(m.Stores) == 0 {
			tails = append(tails, platform.NodeError{Node: i.Node(), Err: errors.New(p.client.SerialOutput(ctx, i))})
		}
	}
	if len(tails) == 0 {
		return err
	}
	return errors.Join(append([]error{err}, tails...)...)
}
