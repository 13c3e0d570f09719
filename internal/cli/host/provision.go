// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package host

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/freeform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

var provisionCommand = command.Command{
	Synopsis: "Provision this machine from a node spec",
	Usage:    "[options] SPEC.json",
	Help: `Installs the host agent if necessary, sends it the spec, reports progress, and waits until the
engine runs. The command is idempotent. With -, the spec is read from standard input.

-dry-run prints the steps without running them. A disk is refused before any change, even with
-dry-run, if it has a foreign file system, a partition table, another mount or a holder, or if it is
too small, missing, read-only or owned by another node. The error names the field and both values.

  $ sudo holdfast provision -dry-run node.json
  $ sudo holdfast provision node.json

Example node.json, for a single node with a side disk:

  {"version": 1, "cluster": {"name": "orders", "id": "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f"},
   "node": "a", "bind_address": "127.0.0.1",
   "servers": [{"name": "a", "address": "127.0.0.1:8300", "voter": true}],
   "stores": [{"path": "/srv/holdfast/data1/store",
               "disk": {"match": {"serial": "S4EWNX0R"}, "filesystem": "xfs", "mount": "/srv/holdfast/data1"}}],
   "side_disk": {"path": "/srv/holdfast/side/store",
                 "disk": {"match": {}, "filesystem": "ext4", "mount": "/srv/holdfast/side", "min_size_bytes": 26843545600}}}

An empty match selects the only blank disk.`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		p := provisioning{env: env}
		flags.BoolVar(&p.dry, "dry-run", false, "only print what would be done")
		flags.BoolVar(&p.json, "json", false, "print the agent's response or its final status as JSON; other output goes to standard error")
		flags.DurationVar(&p.wait, "wait", 15*time.Minute, "how long to wait until the engine runs")
		return command.WithArg("SPEC.json", func(ctx context.Context, file string) error {
			spec, err := p.read(file)
			if err != nil {
				return err
			}
			sources, err := upload.ReadAll(ctx, spec.Provision)
			if err != nil {
				return err
			}
			spec.Provision = sources.Pin(spec.Provision)
			if p.dry {
				return p.preview(ctx, spec)
			}
			return p.run(ctx, spec, sources)
		})
	},
}

// provisioning holds the options of the provision command, which applies a spec to this machine.
type provisioning struct {
	env       *command.Env
	dry, json bool
	wait      time.Duration
}

func (p *provisioning) read(file string) (*agentapi.Spec, error) {
	spec := &agentapi.Spec{}
	said, err := command.ReadDocument(p.env, file, spec, "the node spec is refused", "Correct the file; holdfast provision -help shows an example.")
	if err != nil {
		return nil, err
	}
	return spec, said.Locate(spec.WithDefaults().Validate()) // the agent decides the defaults that depend on its node
}

// progress returns the writer for human-readable progress.
func (p *provisioning) progress() io.Writer {
	if p.json {
		return p.env.Stderr
	}
	return p.env.Stdout
}

func (p *provisioning) print(v any) error { return command.PrintJSON(p.env.Stdout, v) }

// preview prints the result of the agent's dry run. If no agent responds, it inspects the machine directly.
func (p *provisioning) preview(ctx context.Context, spec *agentapi.Spec) error {
	res, err := agentapi.NewClient(units.DefaultSocket).DryRun(ctx, spec, nil)
	absent := errors.Is(err, problem.ErrAgentUnreachable)
	if absent {
		if err := needRoot("inspecting disks"); err != nil {
			return err
		}
		binary, err := os.Executable()
		if err != nil {
			return err
		}
		res, err = agent.Preview(ctx, agent.Options{Dir: units.DefaultDir, Binary: binary, Systemd: true, Logger: hclog.NewNullLogger()}, spec)
		if err != nil {
			return err
		}
	} else if err != nil {
		return err
	}
	if p.json {
		return p.print(res)
	}
	out := p.env.Stdout
	if absent {
		fmt.Fprintln(out, "install the host agent")
	}
	for _, o := range res.Operations {
		fmt.Fprintln(out, o)
	}
	for _, c := range res.Changes {
		if absent {
			break // without an agent, the entire spec is new
		}
		fmt.Fprintf(out, "change %s from %q to %q%s\n", c.Attribute, freeform.Mask(c.Attribute, c.From), freeform.Mask(c.Attribute, c.To), map[bool]string{true: " (requires an engine restart)"}[c.Restart])
	}
	for _, pr := range res.Problems {
		fmt.Fprintf(out, "problem: %s: %s\n  %s\n", pr.What, pr.Why, pr.Next)
	}
	if !absent && len(res.Operations)+len(res.Changes)+len(res.Problems) == 0 {
		fmt.Fprintln(out, "Nothing to do: the machine matches the spec.")
	}
	return nil
}

func (p *provisioning) run(ctx context.Context, spec *agentapi.Spec, sources upload.Sources) error {
	ctx, cancel := context.WithTimeout(ctx, p.wait)
	defer cancel()
	say := func(text string) { fmt.Fprintln(p.progress(), text) }
	i, err := newInstallation(ctx, spec.Node)
	if err != nil {
		return err
	}
	// If no agent runs yet, check the spec first, so that a refused spec does not leave an agent installed.
	client := agentapi.NewClient(units.DefaultSocket)
	if _, err := client.Status(ctx); errors.Is(err, problem.ErrAgentUnreachable) {
		if _, err := agent.Preview(ctx, agent.Options{Dir: units.DefaultDir, Binary: i.host.Binary, Systemd: true, Logger: hclog.NewNullLogger()}, spec); err != nil {
			return err
		}
	}
	if err := i.apply(ctx, say); err != nil {
		return err
	}
	for _, s := range spec.Provision {
		if !s.Uploads() {
			continue
		}
		if err := sources[s.Name].Send(ctx, upload.ToAgent(client, s), func(text string) { say("step " + s.Name + ": " + text) }); err != nil {
			return fmt.Errorf("copy the files of step %s: %w", s.Name, err)
		}
	}
	res, err := client.PutSpec(ctx, spec, nil)
	if err != nil {
		return err
	}
	for _, o := range res.Operations {
		say(o.String())
	}
	st, err := p.follow(ctx, client, say)
	if err != nil {
		return err
	}
	if p.json {
		return p.print(st)
	}
	if len(res.Changes) == 0 {
		say("The spec is unchanged.")
	}
	p.printNextSteps(st)
	return nil
}

// problemGracePeriod is how long a running engine may report problems before provisioning fails. An engine that has just
// started needs time to arm its side disks.
const problemGracePeriod = 30 * time.Second

// follow reports the agent's progress until the engine runs with the spec.
func (p *provisioning) follow(ctx context.Context, client *agentapi.Client, say func(string)) (agentapi.Status, error) {
	f := progressTracker{report: say, problems: map[string]bool{}}
	for {
		st, err := client.Status(ctx)
		switch {
		case err == nil:
			if done, err := f.update(st, time.Now()); done {
				return st, err
			}
		case ctx.Err() == nil && !errors.Is(err, problem.ErrAgentUnreachable): // an unreachable agent may be restarting
			return st, err
		}
		if !retry.Sleep(ctx, 300*time.Millisecond) {
			return st, unfinished(f.last, fmt.Sprintf("the machine does not match the spec after %v", p.wait))
		}
	}
}

// progressTracker tracks which parts of the agent's progress have been reported, so that each is printed once.
type progressTracker struct {
	report   func(string)
	since    time.Time // start of the current convergence
	reported int       // number of its completed operations that were printed
	doing    string    // the last in-progress operation that was printed
	problems map[string]bool
	running  time.Time // since when the engine has been running with the agent idle
	last     agentapi.Status
}

// update prints what is new in st, and reports whether provisioning has finished or failed.
func (f *progressTracker) update(st agentapi.Status, now time.Time) (done bool, err error) {
	f.last = st
	if c := st.Converging; c != nil {
		if !c.Since.Equal(f.since) {
			f.since, f.reported = c.Since, 0
		}
		for ; f.reported < len(c.Done); f.reported++ {
			f.report(c.Done[f.reported].String())
		}
		if doing := c.Doing.String(); c.Doing.Text != "" && doing != f.doing {
			f.doing = doing
			f.report("… " + doing)
		}
		f.running = time.Time{}
		return false, nil
	}
	for _, pr := range st.Problems {
		if text := "problem: " + pr.What + ": " + pr.Why; !f.problems[text] {
			f.problems[text] = true
			f.report(text)
		}
	}
	switch st.Engine.State {
	case agentapi.EngineStopped:
		return true, &problem.Cause{What: "the engine is not running", Why: "an operator stopped it, and it stays stopped until it is started",
			Next: "Start it: curl --unix-socket " + units.DefaultSocket + " -X POST http://agent/v1/engine/start"}
	case agentapi.EngineRunning:
		if f.running.IsZero() {
			f.running = now
		}
		if !slices.ContainsFunc(st.Problems, differsFromSpec) {
			return true, nil
		}
		if now.Sub(f.running) > problemGracePeriod {
			return true, unfinished(st, "the engine is running, but the machine does not match the spec")
		}
	default:
		f.running = time.Time{}
	}
	return false, nil
}

// unfinished returns an error that describes the engine's state and the remaining problems.
func unfinished(st agentapi.Status, what string) error {
	e := &problem.Cause{What: what, Why: "the engine is " + st.Engine.State, Next: "The agent continues; run this command again to follow its progress."}
	if st.Engine.LastExit != "" && st.Engine.State != agentapi.EngineRunning {
		e.Why += "; " + st.Engine.LastExit
	}
	for _, pr := range st.Problems {
		e.Why += fmt.Sprintf("; %s: %s", pr.What, pr.Why)
		e.Next = pr.Next
	}
	return e
}

// printNextSteps prints the final status and the commands to try next.
func (p *provisioning) printNextSteps(st agentapi.Status) {
	out := p.env.Stdout
	for _, c := range st.Engine.RestartRequired {
		fmt.Fprintf(out, "requires an engine restart: %s %q → %q\n", c.Attribute, freeform.Mask(c.Attribute, c.From), freeform.Mask(c.Attribute, c.To))
	}
	fmt.Fprintf(out, "\nThe engine of node %s is running as process %d of %s. Its HTTP API is at %s.\n", st.Node, st.Engine.PID, units.EngineUnit, st.Engine.HTTPAddress)
	if st.Engine.HTTPAddress != command.DefaultHTTPAddr {
		fmt.Fprintf(out, "  $ export HOLDFAST_HTTP_ADDR=%s\n", shell.Word(st.Engine.HTTPAddress))
	}
	fmt.Fprintf(out, "  $ holdfast kv put greeting hello\n  $ holdfast status\n")
}

// differsFromSpec reports whether a problem means that the machine differs from the spec. A notice does not, nor does an
// overload, which clients cause, or a timeout of the kernel, which the spec does not set.
func differsFromSpec(p agentapi.Problem) bool {
	kind := health.KindOf(p.Kind)
	return kind != health.Overloaded && kind != health.IOTimeout && !kind.Advisory()
}
