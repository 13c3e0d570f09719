// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

func redirectCommand() command.Command {
	const synopsis = "Send the ports of Consul's agent to the client node in front of it"
	if runtime.GOOS != "linux" {
		return command.LinuxOnly(synopsis, "redirecting ports", "Restart Consul's agent on other ports, and give the node the usual ones.")
	}
	return command.Command{Synopsis: synopsis, Usage: "[options]", Help: redirectHelp, Define: defineRedirect}
}

const redirectHelp = `Prepares this machine for a move from Consul, without a restart of Consul's agent or its clients.
It needs root and the program nft. Give it the configuration of the client node, which has
consul_agent. The flags of holdfast engine are accepted, so add those of your service unit.

The command waits until the node responds, and redirects the addresses in consul_agent to the
node's own ports. That includes what another rule forwards to them, such as port 53. A firewall on
this machine must admit the node's ports for HTTP and HTTPS. The redirect needs the kernel's
connection tracking, and the command warns before it turns that on.

It then closes the connections that still go to the agent, each while it is idle or waits in a
blocking query. If a connection never pauses, the command names its process and exits with 1. It
may be repeated.

  $ sudo holdfast redirect -config-dir /etc/holdfast.d
  $ sudo holdfast redirect -config-dir /etc/holdfast.d -undo

A reboot removes the redirect. To restore it before Consul's agent starts, add to the node's unit:

  [Unit]
  Before=consul.service
  [Service]
  ExecStartPost=+-/usr/local/bin/holdfast redirect -config-dir /etc/holdfast.d

Before the switch, -undo returns the ports to the agent. From the switch on, it is refused, because
Consul's data is stale. Once the move is finalized and the agent has stopped, -undo makes the node
open the agent's ports, and closes no connection. Then remove consul_agent and these lines, and
reload the node.`

// redirectFlags are the options of holdfast redirect, other than those of the engine.
type redirectFlags struct {
	undo, allowStale, asJSON, asConsul bool
	timeout                            time.Duration
}

// redirectReport is the output of -json.
type redirectReport struct {
	Redirected bool `json:"redirected"`
	// Retired means that the node serves the agent's addresses itself.
	Retired bool `json:"retired,omitempty"`
	redirect.Plan
	redirect.Result
}

func defineRedirect(env *command.Env, flags *flag.FlagSet) command.Action {
	l := newLoader(env, flags, engineconfig.HoldfastDefaults)
	flags.VisitAll(func(f *flag.Flag) {
		if f.Name != "config-dir" && f.Name != "config-file" {
			f.Usage = "" // the help of holdfast engine documents these flags
		}
	})
	var f redirectFlags
	flags.BoolVar(&f.undo, "undo", false, "return the ports to Consul's agent")
	flags.BoolVar(&f.allowStale, "allow-stale", false, "with -undo: even if the agent's data is stale")
	flags.BoolVar(&f.asJSON, "json", false, "print JSON")
	flags.BoolVar(&f.asConsul, "consul", env.Profile.Has(profile.AgentIsEngine), "use the defaults of consul agent")
	flags.DurationVar(&f.timeout, "timeout", 30*time.Second, "how long to wait for the node, and then for the connections")
	return func(ctx context.Context, args []string) error {
		if err := command.NoArgs(args); err != nil {
			return err
		}
		switch {
		case f.allowStale && !f.undo:
			return command.Usage("-allow-stale requires -undo")
		case f.timeout <= 0:
			return command.Usage("-timeout must be positive")
		case f.asConsul:
			l.useConsulDefaults()
		}
		c, err := l.loadClient()
		if err != nil {
			return err
		}
		report, err := f.run(ctx, env, c)
		if err != nil {
			return err
		}
		if f.asJSON {
			err = command.PrintJSON(env.Stdout, report)
		} else {
			err = report.print(env)
		}
		return errors.Join(err, report.incomplete())
	}
}

// loadClient returns the configuration of a client node, without reading its certificates. The engine may get its role from a flag.
func (l *loader) loadClient() (*engineconfig.Config, error) {
	said, err := l.source().Load()
	if err != nil {
		return nil, err
	}
	said.File.Server = new(false)
	c, err := l.completeWith(said, build)
	if err != nil {
		return nil, said.Placed(err)
	}
	return c, nil
}

func (f redirectFlags) run(ctx context.Context, env *command.Env, c *engineconfig.Config) (redirectReport, error) {
	plan, err := redirect.NewPlan(c.ConsulAgent, c.OwnListeners())
	switch {
	case err != nil:
		return redirectReport{}, err
	case os.Geteuid() != 0:
		return redirectReport{}, command.Refuse("only root can redirect ports", "Run the command with sudo. In a systemd unit, start its line with +.")
	case f.undo:
		return f.remove(ctx, c.Client.Dir, plan)
	}
	return f.apply(ctx, env, c, plan)
}

// takeOverTime is how long a node that has just started may take to open the ports of a retired agent.
const takeOverTime = 3 * time.Second

const trackingWarning = "The redirect turns on connection tracking for all traffic of this machine, and the kernel drops packets " +
	"once it tracks more connections than the sysctl net.netfilter.nf_conntrack_max allows. On a busy machine, raise that limit."

func (f redirectFlags) apply(ctx context.Context, env *command.Env, c *engineconfig.Config, plan redirect.Plan) (r redirectReport, err error) {
	r.Plan = plan
	r.Remaining = []redirect.Connection{}
	if err := awaitNode(ctx, c, plan, f.timeout); err != nil {
		return r, err
	}
	retired, err := redirect.Retired(c.Client.Dir)
	if err != nil {
		return r, err
	}
	// The node's unit may still run this command. If the agent has returned and taken a port first, the redirect is needed again.
	r.Retired = retired && plan.AwaitTakeOver(ctx, takeOverTime) == nil
	if r.Retired {
		return r, nil
	}
	if !plan.Tracks(ctx) {
		fmt.Fprintln(env.Stderr, "Warning:", trackingWarning)
	}
	r.Redirected = true
	r.Result, err = plan.Apply(ctx, f.timeout)
	return r, err
}

// remove ends the redirect. dir is the node's directory.
func (f redirectFlags) remove(ctx context.Context, dir string, plan redirect.Plan) (r redirectReport, err error) {
	r.Plan = plan
	if !f.allowStale {
		if err := plan.CheckUndo(dir); err != nil {
			return r, err
		}
		r.Retired, err = plan.CanRetire(dir)
		if err != nil {
			return r, err
		}
	}
	if r.Retired {
		r.Result, err = plan.Retire(ctx, dir, f.timeout)
	} else {
		r.Result, err = plan.Undo(ctx, f.timeout)
	}
	return r, err
}

// awaitNode waits until the node can take the agent's clients.
func awaitNode(ctx context.Context, c *engineconfig.Config, plan redirect.Plan, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var last error
	for {
		err := checkNode(ctx, c, plan)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !retry.Sleep(ctx, 50*time.Millisecond) {
			return command.Refuse("the client node is not ready: "+last.Error(), "Start or restart it with this configuration, and run the command again.")
		}
	}
}

// checkNode returns why the node is not ready. One without plain HTTP only has to listen, because its status needs credentials.
func checkNode(ctx context.Context, c *engineconfig.Config, plan redirect.Plan) error {
	if err := plan.CheckNode(); err != nil {
		return err
	}
	listeners := c.OwnListeners().HTTP
	if len(listeners) == 0 {
		return nil
	}
	address := listeners[max(0, slices.IndexFunc(listeners, func(l netip.AddrPort) bool { return l.Addr().IsLoopback() }))]
	if address.Addr().IsUnspecified() {
		address = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), address.Port())
	}
	client, err := api.New(api.Config{Addresses: []string{address.String()}, DialContext: new(net.Dialer).DialContext})
	if err != nil {
		return err
	}
	defer client.Close()
	status, err := client.Stores(ctx)
	if err != nil {
		return err
	}
	return checkAddresses(c.ConsulAgent, &status)
}

// checkAddresses returns an error if a node runs with other addresses of Consul's agent. With ACLs, its status has only their hash.
func checkAddresses(a options.ConsulAgent, status *api.NodeStores) error {
	if status.Config == nil {
		if status.ConsulAgentHash != a.AddressesHash() {
			return errors.New("it runs with other addresses in consul_agent")
		}
		return nil
	}
	running := status.Config.Values
	for key, want := range map[string]string{"http_address": a.HTTPAddress, "https_address": a.HTTPSAddress, "dns_address": a.DNSAddress} {
		if got := running["consul_agent."+key]; got != want {
			return fmt.Errorf("it runs with consul_agent.%s = %q instead of %q", key, got, want)
		}
	}
	return nil
}

func (r redirectReport) printRetired(env *command.Env) {
	for _, route := range r.Routes {
		fmt.Fprintf(env.Stdout, "The node serves %s at %s itself.\n", route.Protocol.Name(), route.Agent)
	}
	if len(r.Remaining) > 0 {
		fmt.Fprintf(env.Stdout, "The nftables table %s stays until the next reboot, for %s. It redirects no new ones.\n",
			r.Table, plural.Count(len(r.Remaining), "earlier connection"))
	}
	fmt.Fprintln(env.Stdout, "Next, remove consul_agent and the ports for the move from the node's configuration, and run holdfast reload.")
}

func (r redirectReport) print(env *command.Env) error {
	if r.Retired {
		r.printRetired(env)
		return nil
	}
	for _, route := range r.Routes {
		if r.Redirected {
			fmt.Fprintf(env.Stdout, "%s at %s goes to the node at %s.\n", route.Protocol.Name(), route.Agent, route.Node)
		} else {
			fmt.Fprintf(env.Stdout, "%s at %s is not redirected.\n", route.Protocol.Name(), route.Agent)
		}
	}
	fmt.Fprintf(env.Stdout, "Closed %s.\n", plural.Count(r.Closed, "connection"))
	if len(r.Remaining) == 0 {
		return nil
	}
	fmt.Fprintln(env.Stdout)
	table := command.NewTable(env.Stdout, "Client", "Server", "Process")
	for _, c := range r.Remaining {
		process := "on another machine, or in a container"
		if c.Process.PID != 0 {
			process = fmt.Sprintf("%s (PID %d)", c.Process.Name, c.Process.PID)
		}
		table.Row(c.Client.String(), c.Server.String(), process)
	}
	return table.Flush()
}

// incomplete returns an error if connections remain on the wrong side.
func (r redirectReport) incomplete() error {
	if len(r.Remaining) == 0 || r.Retired {
		return nil
	}
	side, why := "the node", "they did not pause for long enough to be closed safely"
	if r.Redirected {
		side = "Consul's agent"
	}
	if r.CannotClose {
		why = "this kernel cannot close connections, because it lacks CONFIG_INET_DIAG_DESTROY"
	}
	return &problem.Error{What: side + " still has " + plural.Count(len(r.Remaining), "earlier connection"), Why: why,
		Next: "New connections already go to the other side. Restart the listed clients, or wait, and run the command again."}
}
