// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/logs"
)

// nextConfig is the content of the configuration files at a reload, or why they cannot be used.
type nextConfig struct {
	config *engineconfig.Config
	sinks  *logs.Config
	err    error
}

// readNext reads the configuration files of the running node with the given name. listed is as in nameAtReload.
func readNext(name string, listed *engineconfig.Config, load func() (*engineconfig.Config, error)) nextConfig {
	next, err := load()
	if err != nil {
		return nextConfig{err: err}
	}
	next = nameAtReload(next, name, listed)
	sinks, err := readLogs(next)
	return nextConfig{next, sinks, err}
}

// A reloader reads the configuration in the background, so that an engine can still stop while the boot disk is stalled.
type reloader struct {
	requests chan chan<- error // each channel is buffered for its result
	// ready delivers the reloads in order. The receiver applies each one and sends back the result.
	ready   chan pendingReload
	stopped chan struct{} // closed by stop
	// stop refuses all waiting and later requests. It does not wait for a blocked read.
	stop func()
}

type pendingReload struct {
	next   nextConfig
	answer chan<- error
}

var errStopping = errors.New("the engine is stopping, and will read its configuration at the next start")

func startReloader(read func() nextConfig) *reloader {
	r := &reloader{requests: make(chan chan<- error, 1), ready: make(chan pendingReload), stopped: make(chan struct{})}
	r.stop = sync.OnceFunc(func() { close(r.stopped) })
	go r.run(read) // exits after stop, once the disk responds
	return r
}

func (r *reloader) run(read func() nextConfig) {
	for {
		select {
		case answer := <-r.requests:
			select {
			case r.ready <- pendingReload{read(), answer}:
			case <-r.stopped:
				return
			}
		case <-r.stopped:
			return
		}
	}
}

// requestAsync requests a reload without waiting. The result is only logged.
func (r *reloader) requestAsync() {
	select {
	case r.requests <- make(chan error, 1):
	default: // the queued request has not read the files yet
	}
}

// request requests a reload, and returns its result. A reload that is queued will be applied, so ctx ends only the wait for
// a place in the queue. Otherwise a server that finds its cluster meanwhile would report a failure for a successful reload.
func (r *reloader) request(ctx context.Context) error {
	answer := make(chan error, 1)
	select {
	case r.requests <- answer:
	case <-r.stopped:
		return errStopping
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-answer:
		return err
	case <-r.stopped:
		return errStopping
	}
}

// checkReload returns why a node that runs with c cannot reload a configuration.
func checkReload(c *engineconfig.Config, read nextConfig) error {
	if read.err != nil {
		return read.err
	}
	return c.CheckRenumbering(read.config)
}

// reload applies the settings that can change at run time, and logs those that require a restart. If that is all that
// remains, it returns an *api.RestartRequiredError. The returned error is also logged.
func reload(ctx context.Context, c *engineconfig.Config, n withWatches, sinks *logs.Logs, read nextConfig) error {
	log, next := sinks.Logger(), read.config
	if err := checkReload(c, read); err != nil {
		log.Error("reload: the configuration is invalid; nothing was changed", "error", err)
		return err
	}
	sinks.Reload(read.sinks) // reopens every file
	log.SetLevel(hclog.LevelFromString(next.Log.Level))
	for _, warning := range next.Warnings {
		if !slices.Contains(c.Warnings, warning) {
			log.Warn(warning)
		}
	}
	c.Warnings = next.Warnings
	var refused []error
	if server, ok := n.runningNode.(*node.Node); ok && next.Client == nil {
		refused = reloadServer(server, next, log)
	}
	refused = append(refused, reloadLocal(ctx, c, next, n, log))
	if err := c.CheckAgentAddresses(next); err != nil {
		log.Error("reload: the configuration is not ready for a restart", "error", err)
		refused = append(refused, err)
	}
	if (c.Client == nil) != (next.Client == nil) {
		log.Warn("reload: switching between server and client mode requires a restart")
	}
	c.Log, c.LogConfigFile, c.ServerRules, c.Backup = next.Log, next.LogConfigFile, next.ServerRules, next.Backup
	if c.Client != nil && next.Client != nil {
		c.Client.Stay = next.Client.Stay
	}
	n.SetRates(limitsOf(next.EffectiveLimits(), 0))
	if c.Running != nil {
		c.Running = c.RunningAfterReload(next)
	}
	log.Info("reloaded", "log_level", c.Log.Level)
	pending := pendingRestart(c, next)
	if len(pending) == 0 {
		return errors.Join(refused...)
	}
	restart := &api.RestartRequiredError{}
	var changes []string
	for _, ch := range pending {
		restart.Keys = append(restart.Keys, ch.Attribute)
		text := ch.Attribute
		if ch.From != ch.To {
			text += fmt.Sprintf(" %q → %q", ch.From, ch.To)
		}
		changes = append(changes, text)
	}
	log.Warn("reload: these settings require a restart", "changes", strings.Join(changes, ", "))
	if err := errors.Join(refused...); err != nil {
		return fmt.Errorf("%w. Besides, %s", err, restart.Error())
	}
	return restart
}

// pendingRestart returns the differences between the running configuration and next that a reload has not applied. The values
// of a change are empty if they may be secret.
func pendingRestart(c, next *engineconfig.Config) (changes []agentapi.Change) {
	if c.Running != nil {
		changes = agentapi.Compare(c.Running.Values, next.Running.Values, c.Node)
	} else {
		changes = agentapi.RestartRequired(c.Spec, next.Spec)
		if !reflect.DeepEqual(c.TLS, next.TLS) {
			changes = append(changes, agentapi.Change{Attribute: "tls"})
		}
		if c.Datacenter != next.Datacenter {
			changes = append(changes, agentapi.Change{Attribute: "datacenter", From: c.Datacenter, To: next.Datacenter})
		}
	}
	if c.Access.Tokens.InitialManagement != next.Access.Tokens.InitialManagement { // the running configuration omits this secret
		changes = append(changes, agentapi.Change{Attribute: "acl.tokens.initial_management"})
	}
	return changes
}

// reloadServer applies the settings that only servers have. It returns an error for each one that was refused.
func reloadServer(n *node.Node, next *engineconfig.Config, log hclog.Logger) (refused []error) {
	if next.Finds != nil {
		log.Debug("reload: the servers are discovered, not listed")
	} else if err := n.SetServers(serversOf(next)); err != nil {
		log.Error("reload: the server list is unchanged", "error", err)
		refused = append(refused, fmt.Errorf("the server list is unchanged: %w", err))
	}
	if err := n.SetLeaderPlacement(next.LeaderPlacement); err != nil {
		log.Error("reload: leader placement is unchanged", "error", err)
		refused = append(refused, fmt.Errorf("leader placement is unchanged: %w", err))
	}
	if err := n.SetBackup(backupOf(next)); err != nil {
		log.Error("reload: the backup settings are unchanged", "error", err)
		refused = append(refused, fmt.Errorf("the backup settings are unchanged: %w", err))
	}
	return refused
}
