// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package transfer

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/move"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// moveFlags select the steps of a move.
type moveFlags struct {
	prepare, switchOver, finalize, status bool
}

func (f *moveFlags) define(flags *flag.FlagSet) {
	flags.BoolVar(&f.prepare, "prepare", false, "start a move without an outage, or update its copy")
	flags.BoolVar(&f.switchOver, "switch", false, "switch the prepared fleet to Holdfast or, with -reverse, back to Consul")
	flags.BoolVar(&f.finalize, "finalize", false, "end a move that has switched; there is no way back afterwards")
	flags.BoolVar(&f.status, "status", false, "print the phase of the move, the machines that remain, the expected pause and the next command")
}

// steps counts the selected steps.
func (f *moveFlags) steps() (n int) {
	for _, selected := range []bool{f.prepare, f.switchOver, f.finalize, f.status} {
		if selected {
			n++
		}
	}
	return n
}

func (o *migrateOptions) validateMove() error {
	switch steps := o.move.steps(); {
	case steps == 0:
	case steps > 1:
		return command.Usage("use only one of -prepare, -switch, -finalize and -status")
	case o.DryRun && !o.move.prepare:
		return command.Usage("-switch, -finalize and -status cannot be combined with -dry-run")
	case o.follow || o.abort || o.AllowUnfenced || o.AllowHeldLocks:
		return command.Usage("-prepare, -switch, -finalize and -status cannot be combined with -follow, -abort, -allow-unfenced or -allow-held-locks")
	case o.reverse && !o.move.switchOver:
		return command.Usage("to switch back, use -switch -reverse")
	case o.Secrets != "" && (o.reverse || o.move.status || o.move.finalize):
		return command.Usage("-secrets applies only to a copy into Holdfast")
	case o.consul.address == "" && (o.move.prepare || o.move.switchOver):
		return command.Usage("-consul-addr or CONSUL_HTTP_ADDR is required")
	}
	return nil
}

// runMove runs a step of a move, and prints where the move then stands, even if the step has failed.
func (o *migrateOptions) runMove(ctx context.Context) error {
	o.Progress = printableProgress(o.Env)
	var holdfast move.Cluster
	var done func()
	err := o.persistInPause(ctx, func(ctx context.Context) (err error) {
		holdfast.Target, holdfast.Info, done, err = connectHoldfast(ctx, &o.Target)
		return err
	})
	if err != nil {
		return err
	}
	defer done()
	consul, done, unreachable := o.connectConsul(ctx)
	defer done()
	if o.move.prepare && consul != nil {
		if err := o.chooseSecrets(ctx, &consul.Info, &holdfast.Info); err != nil {
			return err
		}
	}
	mover, err := move.New(ctx, holdfast, consul, &o.Options)
	if err != nil {
		return err
	}
	failure := unreachable
	if failure == nil || o.move.status || o.move.finalize {
		failure = o.takeStep(ctx, mover, &holdfast.Info.Move)
	}
	status, err := mover.Status(ctx)
	if err != nil {
		return cmp.Or(failure, err)
	}
	if unreachable != nil {
		status.Unknown = unreachable.Error()
	}
	if o.json {
		return cmp.Or(failure, command.PrintJSON(o.Env.Stdout, status))
	}
	return cmp.Or(failure, printMove(o.Env.Stdout, status, failure == nil))
}

// persistInPause repeats a connection during an election, if clients may be waiting for this command.
func (o *migrateOptions) persistInPause(ctx context.Context, connect func(context.Context) error) error {
	if !o.move.switchOver {
		return connect(ctx)
	}
	return move.Persist(ctx, o.Progress, connect)
}

// connectConsul returns a nil cluster with an error. The caller must call done in any case.
func (o *migrateOptions) connectConsul(ctx context.Context) (consul *move.Cluster, done func(), err error) {
	nothing := func() {}
	if o.consul.address == "" {
		return nil, nothing, errors.New("neither -consul-addr nor CONSUL_HTTP_ADDR is set")
	}
	cfg, err := o.consul.config(o.Env)
	if err != nil {
		return nil, nothing, err
	}
	consul = &move.Cluster{}
	err = o.persistInPause(ctx, func(ctx context.Context) (err error) {
		consul.Target, consul.Info, done, err = migrate.Connect(ctx, cfg)
		return err
	})
	if err != nil {
		return nil, nothing, unreachable("Consul", "Check -consul-addr, -consul-token-file and -consul-ca-file.", err)
	}
	return consul, done, nil
}

// takeStep asks for consent, and takes the selected step.
func (o *migrateOptions) takeStep(ctx context.Context, mover *move.Mover, now *migrateproto.Move) error {
	var effects []string
	step := mover.Prepare
	switch {
	case o.move.status:
		return nil
	case o.DryRun:
		return step(ctx)
	case o.move.finalize:
		step, effects = mover.Finalize, []string{"This ends the move. The fleet cannot switch back to Consul afterwards."}
	case o.reverse:
		step = mover.SwitchBack
		if now.Phase == migrateproto.Switched {
			effects = []string{"This pauses writes, and makes Consul's data equal to Holdfast's. The holders of locks lose them."}
		}
	case o.move.switchOver:
		step = mover.Switch
	}
	if !o.reverse && !o.move.finalize && now.Phase.ServedByConsul() && (now.Returned || o.Overwrite || o.Prune) {
		effects = []string{"This replaces or deletes the data in Holdfast that differs from Consul's."}
	}
	if len(effects) > 0 {
		if err := o.approval.Confirm(command.Question{Effects: effects, Text: "Continue?", Final: o.move.finalize}); err != nil {
			return err
		}
	}
	return step(ctx)
}

// withdraw checks Consul's servers before the abort of a move, and returns why it could not check all, or "". The move can
// be aborted without Consul, which may be gone.
func (o *migrateOptions) withdraw(ctx context.Context, holdfast move.Cluster) (unchecked string, _ error) {
	o.Progress = printableProgress(o.Env)
	consul, done, unreachable := o.connectConsul(ctx)
	defer done()
	if unreachable != nil {
		return unreachable.Error(), ctx.Err()
	}
	mover, err := move.New(ctx, holdfast, consul, &o.Options)
	if err != nil {
		return "", err
	}
	servers, err := mover.Withdraw(ctx)
	if len(servers) > 0 {
		unchecked = "no reload was possible on " + strings.Join(servers, ", ")
	}
	return unchecked, err
}

// phaseTexts say which cluster serves.
var phaseTexts = map[migrateproto.Phase]string{
	migrateproto.NoMove:    "none (no move has started)",
	migrateproto.Preparing: "preparing (Consul serves)",
	migrateproto.Switching: "switching (Holdfast serves DNS, and other requests may be waiting)",
	migrateproto.Switched:  "switched (Holdfast serves)",
	migrateproto.Returning: "returning (Holdfast serves reads, and writes are waiting)",
	migrateproto.Finalized: "finalized (Holdfast serves)",
}

func printMove(out io.Writer, s *move.Status, succeeded bool) error {
	if s.Report != nil {
		if err := printFindings(out, s.Report, succeeded && !s.Report.DryRun); err != nil {
			return err
		}
		if s.Report.DryRun {
			fmt.Fprintln(out, "\n"+dryRunText)
		}
		fmt.Fprintln(out)
	}
	line := func(label, format string, args ...any) {
		fmt.Fprintf(out, "%-16s%s\n", label+":", printable.Line(fmt.Sprintf(format, args...)))
	}
	line("Phase", "%s", cmp.Or(phaseTexts[s.Phase], string(s.Phase)))
	switch {
	case s.Phase == migrateproto.Finalized:
	case s.Unknown != "":
		line("Machines", "unknown: %s", s.Unknown)
	default:
		line("Machines", "%d of %d are ready", s.Prepared, s.Machines)
		line("Consul", "%s", map[bool]string{true: "fenced", false: "not fenced"}[s.Fenced])
	}
	if s.PauseSeconds > 0 {
		line("Pause", "%.1f s", s.PauseSeconds)
	}
	if s.ExpectedPauseSeconds > 0 {
		line("Expected pause", "%.1f s", s.ExpectedPauseSeconds)
	}
	printList(out, "Machines that remain", s.Remaining, func(m move.Machine) string { return m.Node + ": " + m.Reason })
	fmt.Fprintln(out)
	for _, step := range [][2]string{{"First", s.Before}, {"Next", s.Next}, {"To go back", s.Revert}} {
		if step[1] != "" {
			line(step[0], "%s", step[1])
		}
	}
	return nil
}
