// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/googleapis/gax-go/v2"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// keysPath is the guest attribute namespace in which the guest agent publishes sshd's host keys. Each attribute maps a
// key type to the key in base64.
const keysPath = "hostkeys/"

// hostKeys returns the host keys of the running machines, by node. The keys can be trusted because only the machine can
// write its guest attributes, and they are read from Google's API over verified TLS. If wait is set, a machine that
// publishes no key within BootTimeout is an error. Otherwise a machine without keys is omitted.
func (p *Platform) hostKeys(ctx context.Context, instances []instance, wait bool) (map[string][]string, error) {
	out := map[string][]string{}
	if len(p.cfg.Access.KnownHosts) > 0 {
		return out, nil
	}
	var mu sync.Mutex // guards out and failures
	var failures problems
	var wg sync.WaitGroup
	for _, i := range instances {
		if i.status != "RUNNING" {
			continue
		}
		wg.Go(func() {
			keys, err := p.keysOf(ctx, i, wait)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failures.add(nodeError{i.node(), err})
			} else if len(keys) > 0 {
				out[i.node()] = keys
			}
		})
	}
	wg.Wait()
	return out, failures.join("the machines do not publish their host keys")
}

// keysOf returns the host keys of one machine. They are cached, and only moreKeys refreshes them.
func (p *Platform) keysOf(ctx context.Context, i instance, wait bool) ([]string, error) {
	p.mu.Lock()
	keys := p.mu.keys[i.id]
	p.mu.Unlock()
	if len(keys) > 0 {
		return keys, nil
	}
	if wait {
		p.progress.step("node %s: waiting for machine %s to publish its host keys", i.node(), i.name)
	}
	patience := p.cfg.BootTimeout
	if !wait {
		patience = 0
	}
	keys, err := p.client.awaitKeys(ctx, i, patience)
	if len(keys) > 0 {
		p.mu.Lock()
		p.mu.keys[i.id] = keys
		p.mu.Unlock()
	}
	return keys, err
}

// moreKeys returns a function that reads a machine's host keys again. On a new machine, Google's guest agent publishes
// each key as it is generated, so the first read may find only a key that sshd does not use.
func (p *Platform) moreKeys(i instance) func(context.Context) ([]string, error) {
	return func(ctx context.Context) ([]string, error) {
		keys, err := p.client.readKeys(ctx, i)
		if len(keys) > 0 {
			p.mu.Lock()
			p.mu.keys[i.id] = keys
			p.mu.Unlock()
		}
		return keys, err
	}
}

// awaitKeys waits up to patience for a machine to publish its host keys. If patience is zero, it reads them once and
// returns nil if they are missing or may not be read.
func (c *client) awaitKeys(ctx context.Context, i instance, patience time.Duration) ([]string, error) {
	give := time.Now().Add(patience)
	for pause := c.initialBackoff; ; pause = min(pause*2, 5*time.Second) {
		keys, err := c.readKeys(ctx, i)
		missing := errors.Is(err, ErrNotFound) || err == nil && len(keys) == 0
		switch {
		case err == nil && len(keys) > 0:
			return keys, nil
		case patience == 0 && (missing || errors.Is(err, ErrPermission)):
			return nil, nil
		case !missing:
			return nil, advised("its host keys are not known", err)
		case time.Now().Add(pause).After(give):
			return nil, c.bootError(ctx, i)
		}
		if err := gax.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}

func (c *client) readKeys(ctx context.Context, i instance) (keys []string, err error) {
	err = c.do(ctx, "instances.getGuestAttributes", i.name, func(ctx context.Context) error {
		got, err := c.instances.GetGuestAttributes(ctx, &computepb.GetGuestAttributesInstanceRequest{
			Project: c.project, Zone: i.zone, Instance: i.name, QueryPath: new(keysPath)}, noRetry)
		keys = nil
		for _, item := range got.GetQueryValue().GetItems() {
			keys = append(keys, item.GetKey()+" "+item.GetValue())
		}
		return err
	})
	return keys, err
}

var errSilent = errors.New("its guest agent wrote no host keys")

// bootError returns the error for a machine that does not come up, including the end of its serial console output.
func (c *client) bootError(ctx context.Context, i instance) error {
	return &problem.Cause{What: "machine " + i.name + " does not come up", Err: fmt.Errorf("%w\n%s", errSilent, c.serial(ctx, i)),
		Next: "The image needs Google's guest agent, and the machine needs access to its metadata server. Otherwise, specify a known_hosts file."}
}

// serial returns the last lines of a machine's first serial port, formatted for an error message.
func (c *client) serial(ctx context.Context, i instance) string {
	const tail, lines = 8 << 10, 20
	var text string
	err := c.do(ctx, "instances.getSerialPortOutput", i.name, func(ctx context.Context) error {
		got, err := c.instances.GetSerialPortOutput(ctx, &computepb.GetSerialPortOutputInstanceRequest{
			Project: c.project, Zone: i.zone, Instance: i.name, Start: new(int64(-tail))}, noRetry)
		text = got.GetContents()
		return err
	})
	if err != nil {
		return "its serial port cannot be read: " + err.Error()
	}
	all := strings.Split(strings.TrimSpace(plain(text)), "\n")
	if text = strings.Join(all[max(0, len(all)-lines):], "\n"); text == "" {
		return "it wrote nothing to its serial port"
	}
	return "the last output on its serial port:\n" + text
}

// plain removes control characters other than newlines and tabs.
func plain(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' && r != '\n' && r != '\t' || r == 0x7f {
			return -1
		}
		return r
	}, text)
}

// withSerial adds the last serial console output of every unreachable machine to err.
func (p *Platform) withSerial(ctx context.Context, err error, way Connected, instances []instance) error {
	machines, lookErr := way.Observe(ctx)
	if lookErr != nil {
		return err
	}
	var tails []error
	for _, i := range instances {
		if m, ok := machines[i.node()]; ok && len(m.Stores) == 0 {
			tails = append(tails, nodeError{i.node(), errors.New(p.client.serial(ctx, i))})
		}
	}
	if len(tails) == 0 {
		return err
	}
	return errors.Join(append([]error{err}, tails...)...)
}
