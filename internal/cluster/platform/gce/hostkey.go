// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// hostKeys returns the host keys of the running machines, by node. The keys can be trusted because only the machine can
// write its guest attributes, and they are read from Google's API over verified TLS. If wait is set, a machine that
// publishes no key within BootTimeout is an error. Otherwise a machine without keys is omitted.
func (p *Platform) hostKeys(ctx context.Context, instances []model.Instance, wait bool) (map[string][]string, error) {
	out := map[string][]string{}
	if len(p.cfg.Access.KnownHosts) > 0 {
		return out, nil
	}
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
				failures.Add(model.NodeError{Node: i.Node(), Err: err})
			} else if len(keys) > 0 {
				out[i.Node()] = keys
			}
		})
	}
	wg.Wait()
	return out, failures.Join("the machines do not publish their host keys")
}

// keysOf returns the host keys of one machine. They are cached, and only moreKeys refreshes them.
func (p *Platform) keysOf(ctx context.Context, i model.Instance, wait bool) ([]string, error) {
	p.mu.Lock()
	keys := p.mu.keys[i.ID]
	p.mu.Unlock()
	if len(keys) > 0 {
		return keys, nil
	}
	if wait {
		p.progress.step("node %s: waiting for machine %s to publish its host keys", i.Node(), i.Name)
	}
	patience := p.cfg.BootTimeout
	if !wait {
		patience = 0
	}
	keys, err := p.client.AwaitHostKeys(ctx, i, patience)
	if len(keys) > 0 {
		p.mu.Lock()
		p.mu.keys[i.ID] = keys
		p.mu.Unlock()
	}
	return keys, err
}

// moreKeys returns a function that reads a machine's host keys again. On a new machine, Google's guest agent publishes
// each key as it is generated, so the first read may find only a key that sshd does not use.
func (p *Platform) moreKeys(i model.Instance) func(context.Context) ([]string, error) {
	return func(ctx context.Context) ([]string, error) {
		keys, err := p.client.ReadHostKeys(ctx, i)
		if len(keys) > 0 {
			p.mu.Lock()
			p.mu.keys[i.ID] = keys
			p.mu.Unlock()
		}
		return keys, err
	}
}

// withSerial adds the last serial console output of every unreachable machine to err.
func (p *Platform) withSerial(ctx context.Context, err error, way Connected, instances []model.Instance) error {
	machines, lookErr := way.Observe(ctx)
	if lookErr != nil {
		return err
	}
	var tails []error
	for _, i := range instances {
		if m, ok := machines[i.Node()]; ok && len(m.Stores) == 0 {
			tails = append(tails, model.NodeError{Node: i.Node(), Err: errors.New(p.client.SerialOutput(ctx, i))})
		}
	}
	if len(tails) == 0 {
		return err
	}
	return errors.Join(append([]error{err}, tails...)...)
}
