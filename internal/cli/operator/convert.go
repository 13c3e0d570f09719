// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

var convertLogCommand = command.Command{
	Synopsis: "Convert this node's raft log to the configured backend",
	Usage:    "[options]",
	Help: `Restarts the local engine through its agent. Before serving, the engine copies its log to the
backend in the node's spec, verifies the copy, and switches to it, in about a second. Terraform and
holdfast cluster do this for all nodes, one at a time.

It is refused while another voter is not live or lags far behind. If a log is on its side disk and
its data disk responds again, it waits up to 3 minutes for that disk to catch up.

  $ sudo holdfast operator convert-log
  $ sudo holdfast operator convert-log -http-addr https://10.0.0.1:8501 -ca-file ca.crt`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		t.RunsOnNode()
		socket := flags.String("agent-socket", units.DefaultSocket, "`path` of the agent's socket")
		force := flags.Bool("force", false, "skip the check of the other servers; writes may stop during the conversion")
		asJSON := flags.Bool("json", false, "print JSON")
		return command.WithoutArgs(func(ctx context.Context) error {
			agent := agentapi.NewClient(*socket)
			st, err := agent.Status(ctx)
			if err != nil {
				return err
			}
			if st.Spec == nil {
				return &problem.Cause{What: "there is no log to convert", Why: "the agent has no spec", Next: "Provide one: see holdfast provision -help."}
			}
			from, to := plan.BackendOnDisk(st), st.Spec.RaftLogStore.Backend
			if from != to && !*force {
				if err := checkCanStop(ctx, env.Stderr, t, st.Node); err != nil {
					return err
				}
			}
			if from != to {
				if st, err = agent.ConvertLog(ctx); err != nil {
					return err
				}
				if st, err = awaitConversion(ctx, env.Stderr, st, agent.Status, listens); err != nil {
					return err
				}
			}
			if is := plan.BackendOnDisk(st); is != to {
				return &problem.Cause{What: "the log was not converted", Why: fmt.Sprintf("it is still stored in %s", is), Next: "The engine's log has the cause; `holdfast status` shows its problems."}
			}
			if *asJSON {
				return command.PrintJSON(env.Stdout, map[string]string{"node": st.Node, "from": from, "to": to})
			}
			if from == to {
				fmt.Fprintf(env.Stdout, "Nothing to do: the log of %s is already stored in %s.\n", st.Node, to)
				return nil
			}
			fmt.Fprintf(env.Stdout, "Success! The log of %s was converted from %s to %s\n", st.Node, from, to)
			return nil
		})
	},
}

// respondWithin is how long an engine may take to respond to its agent after it has opened its port.
const respondWithin = 30 * time.Second

// listens reports whether an address accepts connections.
func listens(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err == nil
}

// awaitConversion polls the status until the engine in st serves or has exited. The conversion needs no timeout, because the
// engine stops one that makes no progress. The engine then opens its port, and the agent also reports it as starting if it hangs.
func awaitConversion(ctx context.Context, progress io.Writer, st agentapi.Status, status func(context.Context) (agentapi.Status, error),
	listens func(context.Context, string) bool,
) (_ agentapi.Status, err error) {
	if st.Engine.State == agentapi.EngineStarting {
		fmt.Fprintln(progress, "Waiting for the engine to convert its log and start. It continues if you interrupt this command.")
	}
	closed := time.Now()
	for pid := st.Engine.PID; err == nil && st.Engine.State == agentapi.EngineStarting && st.Engine.PID == pid; st, err = status(ctx) {
		if !listens(ctx, st.Engine.HTTPAddress) {
			closed = time.Now()
		} else if time.Since(closed) >= respondWithin {
			return st, &problem.Cause{What: "the engine does not respond", Why: fmt.Sprintf("%s has accepted connections for %v", st.Engine.HTTPAddress, respondWithin),
				Next: "Check the engine's log; `holdfast node status` shows its state."}
		}
		if !retry.Sleep(ctx, time.Second) {
			return st, ctx.Err()
		}
	}
	return st, err
}

// checkCanStop returns an error if the node must not stop because another voter is not live or lags far behind.
func checkCanStop(ctx context.Context, progress io.Writer, t *command.Target, node string) error {
	cfg, err := t.Config()
	if err != nil {
		return err
	}
	return awaitCanStop(ctx, progress, t.Addrs(), cfg, node)
}

func awaitCanStop(ctx context.Context, progress io.Writer, addresses []string, cfg api.Config, node string) error {
	const unknown = "cannot determine whether the other servers are available: "
	var seen observation
	why := awaitFailback(ctx, progress, func() (why string, failsBack bool) {
		var err error
		seen, err = observeCluster(ctx, addresses, cfg)
		switch {
		case err != nil || !slices.ContainsFunc(seen.nodes, func(n nodeStatus) bool { return n.Name == node && n.cluster == seen.cluster }):
			return unknown + "no node of the cluster responds at " + fmt.Sprint(addresses), false
		case len(seen.servers) == 0:
			return unknown + seen.first.Address + " does not list them", false
		}
		// The findings in seen.verdict lack the roles, and whether they are transient or harmless.
		return obstacle(verdictOf(seen.cluster, seen.nodes, seen.servers).Findings, node)
	})
	seen.printNotes(progress)
	if why == "" {
		return nil
	}
	return command.Refuse(why, "Wait until `holdfast node status` shows all other servers live and 0 behind. Use -force to skip this check.")
}

// obstacle returns why a node must not stop, or the empty string. failsBack is true if the only reasons are logs that are about to
// return to their data disks.
func obstacle(findings []health.Finding, node string) (why string, failsBack bool) {
	for _, f := range findings {
		switch {
		case !f.BlocksStop(node):
		case f.Kind == health.FailedOver && f.Transient:
			why, failsBack = f.Problem(), true
		default:
			return f.Problem(), false
		}
	}
	return why, failsBack
}

// awaitFailback repeats check while it reports a failback, and returns its last reason.
func awaitFailback(ctx context.Context, progress io.Writer, check func() (why string, failsBack bool)) string {
	ctx, cancel := context.WithTimeout(ctx, plan.FailbackTime)
	defer cancel()
	why, failsBack := check()
	if failsBack {
		fmt.Fprintf(progress, "Waiting up to %v for a failback: %s\n", plan.FailbackTime, why)
	}
	for failsBack && retry.Sleep(ctx, time.Second) {
		why, failsBack = check()
	}
	return why
}
