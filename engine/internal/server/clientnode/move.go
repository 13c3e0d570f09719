// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"cmp"
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/consulfront"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/consulagent"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// openMove puts the node in front of a running Consul agent, if it has one. After the move, the front only keeps the
// agent's commands from controlling the node.
func (c *Client) openMove() error {
	o := c.cfg.Common.Options.ConsulAgent
	if !o.Running() {
		return nil
	}
	needed, err := consulfront.Needed(c.cfg.Dir)
	if err != nil {
		return err
	}
	token := func() string { return c.cfg.Restrictions.ACL.Token(acl.TokenAgent) }
	c.agent, err = consulfront.NewAgent(o, token, c.cfg.Restrictions.WritesFrom)
	if err != nil && needed {
		return err
	}
	if err != nil {
		c.log.Warn("the move is over, and the files of the Consul agent are gone: remove consul_agent", "error", err)
		return nil
	}
	listeners := &consulfront.ListenerCheck{Agent: c.agent, Configured: o, UsualDNS: consulfront.UsualDNS(o), Own: map[redirect.Protocol]string{
		redirect.HTTP: c.cfg.HTTPAddress, redirect.HTTPS: c.cfg.HTTPSAddress, redirect.DNS: c.cfg.DNSAddress,
	}}
	c.move, err = consulfront.New(consulfront.Config{
		Dir: c.cfg.Dir, Agent: c.agent, Servers: &ownRequests{relay: c.relay}, HasServer: c.servers.Ready,
		Bypasses: func(ctx context.Context) string { return cmp.Or(listeners.Problem(ctx), redirect.Bypasses(ctx, o)) },
		SetToken: c.cfg.Restrictions.ACL.SetToken,
		Opened:   c.access.expireAll, Draining: c.front.Draining(), Logger: c.log.Named("move"),
	})
	if err != nil {
		return err
	}
	c.front.PutBeforeDNS(c.move.ServeDNS)
	return nil
}

// adoptServices starts to follow the move, or imports the state of a stopped agent.
func (c *Client) adoptServices() error {
	o := c.cfg.Common.Options.ConsulAgent
	cfg := consulagent.Config{DataDir: o.DataDir, Services: c.services, Tokens: &c.cfg.Restrictions.ACL, Logger: c.log.Named("move")}
	switch {
	case c.move != nil:
		cfg.Agent, cfg.Transport, cfg.Token = c.agent.URL(), c.agent, c.agent.Token
		cfg.MayBeFenced = c.move.MayBeFenced
		c.wg.Go(func() {
			c.move.Run(c.ctx, consulagent.New(cfg), c.services)
			c.awaitRetirement()
		})
	case o.Running():
		c.wg.Go(c.awaitRetirement)
	case o.DataDir != "":
		return consulfront.ImportOnce(c.ctx, c.cfg.Dir, consulagent.New(cfg).Import)
	}
	return nil
}

// retirementInterval is the pause between two checks of whether the agent is retired.
const retirementInterval = time.Second

// awaitRetirement opens the agent's ports once holdfast redirect -undo has retired the agent. The move must be over.
func (c *Client) awaitRetirement() {
	failing := false
	for c.cfg.Dir != "" && c.ctx.Err() == nil {
		retired, err := redirect.Retired(c.cfg.Dir)
		if err != nil && !failing { // that command reports that the ports stay closed
			c.log.Warn("cannot read whether the Consul agent is retired", "error", err)
		}
		failing = err != nil
		if retired {
			c.log.Info("the Consul agent is retired, and this node opens its ports")
			if c.move != nil {
				c.move.Retire()
			}
			c.front.Inherit()
			return
		}
		retry.Sleep(c.ctx, retirementInterval)
	}
}
