// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"
	_ "embed" // the scripts
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var (
	//go:embed script/reboot.sh
	rebootScript string
	//go:embed script/rebooted.sh
	rebootedScript string
)

var (
	errOwnMachine = errors.New("it has the boot ID of the machine that runs this apply")
	errNoBootID   = errors.New("it reports no boot ID, so a reboot could not be confirmed")
	errSameBoot   = errors.New("it still has the same boot ID")
)

// rebootTimeout allows for a shutdown and for the firmware of a physical machine. A longer boot timeout overrides it.
const rebootTimeout = 10 * time.Minute

var _ platform.Stopper = (*Platform)(nil)

// needsReboot reports whether the machine is node n of the cluster, and has yet to serve its triggers.
func (f inspection) needsReboot(id string, n platform.Node) bool {
	r := f.record
	return r != nil && r.Cluster.ID == id && r.Node == n.Name && !r.Destroying && n.Reboot.Due(f.rebooted)
}

// checkRebootable refuses a reboot that could not be confirmed, or that would kill the apply. own is this machine's boot ID.
func (f inspection) checkRebootable(own string) error {
	what := f.address + " is not rebooted"
	switch f.boot {
	case "":
		return &problem.Cause{What: what, Err: errNoBootID, Next: "Remove reboot_trigger, and reboot it yourself."}
	case own:
		return &problem.Cause{What: what, Err: errOwnMachine, Next: "Apply from another machine, or remove reboot_trigger."}
	}
	return nil
}

func ownBootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // a system without it cannot be a node
	return strings.TrimSpace(string(id))
}

// Stops implements platform.Stopper. It returns the reboots that are due, and leaves unreachable machines to Ensure.
func (p *Platform) Stops(ctx context.Context, c platform.Cluster, _ func(string)) ([]platform.Stop, error) {
	var triggered []string
	for _, n := range c.Nodes {
		if !n.Skip && n.Reboot != (platform.Triggers{}) && p.nodes[n.Name] != nil {
			triggered = append(triggered, n.Name)
		}
	}
	all := p.identifyAll(ctx, triggered, (*node).try)
	var stops []platform.Stop
	for _, n := range c.Nodes {
		if !all[n.Name].needsReboot(c.ID, n) {
			continue
		}
		if err := all[n.Name].checkRebootable(ownBootID()); err != nil {
			return nil, nodeError{n.Name, err}
		}
		stops = append(stops, platform.Stop{Node: n.Name, Address: p.nodes[n.Name].address, Changes: []string{platform.RebootStep}, Reboots: true})
	}
	return stops, nil
}

// Stop implements platform.Stopper. It returns once the machine accepts logins again.
func (p *Platform) Stop(ctx context.Context, c platform.Cluster, name string, progress func(string)) error {
	defer p.progress.To(progress)()
	n := p.nodes[name]
	i := slices.IndexFunc(c.Nodes, func(n platform.Node) bool { return n.Name == name })
	if n == nil || i < 0 {
		return nodeError{name, errNoMachine}
	}
	f, err := n.identify(ctx)
	if err != nil || !f.needsReboot(c.ID, c.Nodes[i]) {
		return err
	}
	if err := n.reboot(ctx, f, c.Nodes[i].Reboot); err != nil {
		return err
	}
	if err := n.awaitBoot(ctx, f.boot, max(rebootTimeout, p.diskTimeout)); err != nil {
		return &problem.Cause{What: n.cfg.Address + " has not returned from its reboot", Err: err,
			Next: "Check its console, or raise ssh.boot_timeout, and apply again. No further machine was rebooted."}
	}
	return nil
}

// reboot records the triggers and starts the shutdown.
func (n *node) reboot(ctx context.Context, f inspection, triggers platform.Triggers) error {
	if err := f.checkRebootable(ownBootID()); err != nil {
		return err
	}
	if err := n.writeRebootRecord(ctx, platform.RebootRecord{Requested: triggers.Over(f.rebooted), Before: f.rebooted, Boot: f.boot}); err != nil {
		return err
	}
	_, err := n.host.Run(ctx, sshhost.Command{What: "systemctl reboot", Script: rebootScript, Root: true, Timeout: inspectTimeout,
		Env: map[string]string{"BOOT": f.boot}})
	const killed = 128 // a shell adds the number of the signal
	exit, exited := errors.AsType[*sshhost.ExitError](err)
	if exited && exit.Code > 0 && exit.Code < killed {
		return err
	}
	return nil // the shutdown may kill the command or its connection, so only the boot ID shows the outcome
}

// awaitBoot waits until the machine has another boot ID. It retries after any error, because a machine that is shutting down
// or booting also refuses logins.
func (n *node) awaitBoot(ctx context.Context, old string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		f, err := n.identify(ctx)
		if err == nil && f.boot != old {
			return n.wait(ctx) // drops a cached failure
		}
		if err == nil {
			err = errSameBoot
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case <-time.After(time.Second):
		}
	}
}

// skipReboot records that a new machine has served the triggers. It precedes the claim, after which the machine is not new.
func (n *node) skipReboot(ctx context.Context, triggers platform.Triggers) error {
	if triggers == (platform.Triggers{}) {
		return nil
	}
	return n.writeRebootRecord(ctx, platform.Rebooted(triggers))
}

// writeRebootRecord uses a separate file, because the readers of node.json refuse unknown fields.
func (n *node) writeRebootRecord(ctx context.Context, r platform.RebootRecord) error {
	_, err := n.host.Run(ctx, sshhost.Command{What: "writing " + stateDir + "/rebooted", Script: sshhost.WithFsync(rebootedScript), Root: true, Idempotent: true,
		Timeout: inspectTimeout, Env: map[string]string{"DIR": stateDir, "RECORD": r.String()}})
	return err
}
