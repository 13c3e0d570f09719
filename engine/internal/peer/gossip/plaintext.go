// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"context"
	"slices"
)

// Releases up to 0.5.0 ignore encrypt_verify_incoming and encrypt_verify_outgoing: with a key, they drop unencrypted gossip. A
// configuration that has worked with them must therefore not stop the encryption.

// maxAskedSeeds is how many seeds a new node asks whether they encrypt.
const maxAskedSeeds = 3

// maySendUnencrypted reports whether Config.SendUnencrypted applies. A node that has had members keeps ignoring it until it has
// run once without it. A new node obeys it if the seeds that it reaches do not encrypt.
func (p *Pool) maySendUnencrypted(ctx context.Context) bool {
	if p.cfg.Dir != "" {
		saved, _ := loadMembers(p.cfg.Dir) // saveMembers logs the error
		if len(saved.Members) > 0 {
			return saved.ObeysOutgoing
		}
	}
	if p.cfg.Seeds == nil {
		return false
	}
	others := slices.DeleteFunc(slices.Clone(p.cfg.Seeds(ctx)), func(s Seed) bool { return s.Address == p.cfg.Address })
	asked := sample(p.reachable(ctx, others), maxAskedSeeds)
	encrypts := slices.ContainsFunc(asked, func(s Seed) bool { return p.mayEncrypt(ctx, s) })
	return len(asked) > 0 && !encrypts && ctx.Err() == nil
}

// mayEncrypt reports whether a seed responds with the key, or accepts no connection. A seed without the key closes the
// connection, which cannot be told from one whose gossip is still starting.
func (p *Pool) mayEncrypt(ctx context.Context, s Seed) bool {
	conn, err := p.cfg.Dial(ctx, s.Name, s.Address)
	if err != nil {
		return true
	}
	defer func() { _ = conn.Close() }()                         // the response was read
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // Challenge sees the error
	defer stop()
	return Challenge(conn, p.cfg.Key) == nil
}
