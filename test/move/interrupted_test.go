// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

var only = flag.String("only", "", "TestInterrupted runs only the trips whose name matches this regular expression")

// A moment is a point in a command of holdfast migrate: it has just printed a text, and the move is in a phase.
type moment struct {
	printed string
	phase   migrateproto.Phase
}

var (
	whileStarting  = moment{"Closed Holdfast", migrateproto.NoMove}
	whilePreparing = moment{"Comparing", migrateproto.Preparing}
	beforeFence    = moment{"The phase is now switching", migrateproto.Switching}
	afterFence     = moment{"Consul is fenced", migrateproto.Switching}
	afterOpening   = moment{"The phase is now switched", migrateproto.Switched}
	beforeLifting  = moment{"The phase is now returning", migrateproto.Returning}
	afterLifting   = moment{"Consul accepts writes", migrateproto.Returning}
)

// A fault happens while holdfast migrate is stopped at a moment. The function that it returns is called once that has exited.
type fault func(migrate *harness.Process) (repair func())

// A trial is a fleet whose move is interrupted.
type trial struct {
	*guide
	judge *judge
	// leases remain contended until the test ends. The first client holds the last one when a fault begins.
	leases []*lease
	runs   int
}

// newTrial returns a fleet under writes, in the phase preparing.
func newTrial(t *testing.T) *trial {
	t.Helper()
	require(t)
	f := newFleet(t, 3)
	f.startAgents()
	r := &trial{guide: f.openGuide(), judge: f.startJudge()}
	r.startServers()
	for _, server := range slices.Concat(f.consuls, f.holdfasts) {
		// Without a delay, migrate could pass a moment before it is stopped.
		f.network.SetRoundTrip(f.operator.Host, server.Host, 40*time.Millisecond)
	}
	r.interrupt(r.prepareCommand(), whileStarting, killMigrate)
	r.resume(migrateproto.Preparing)
	r.prepareMachines()
	r.judge.watchServers()
	r.verify(f.consuls)
	return r
}

// TestInterrupted causes faults in every phase. Each time, one cluster at most accepts writes, no acknowledged write is lost, no
// lock has two holders, and the printed next step completes or reverts the move. Each trip begins and ends in the phase preparing.
// They share a fleet, so the first one that cannot continue ends the test.
//
// Each check fails without its mechanism: if Holdfast accepts writes while returning, if the way back omits its copy, and if it
// creates no stand-in sessions.
func TestInterrupted(t *testing.T) {
	r := newTrial(t)
	for _, trip := range []struct {
		name string
		run  func()
	}{
		{"kill migrate and revert", r.revertBoth},
		{"revert after a write to Consul", r.revertTooLate}, // its client stays for the later trips
		{"kill migrate", func() { r.everyPhase(killMigrate) }},
		{"kill migrate before the fence", func() { r.thereAndBack(killMigrate, beforeFence, beforeLifting) }},
		{"kill a client node", func() { r.everyPhase(r.killNode) }},
		{"kill Consul's leader", func() { r.everyPhase(r.killConsulLeader) }},
		{"kill Consul's leader before the fence", func() { r.thereAndBack(r.killConsulLeader, beforeFence, beforeLifting) }},
		{"kill Holdfast's leader", func() { r.everyPhase(r.killHoldfastLeader) }},
		{"cut off from Holdfast", r.cutFromHoldfast},
		{"cut off from everything", r.cutFromEverything},
		{"finalize", r.finalizeWithFaults},
	} {
		if regexp.MustCompile(*only).MatchString(trip.name) {
			t.Logf("%s === %s", now(), trip.name)
			trip.run()
			r.journal.tolerate(trip.name)
		}
	}
	for _, l := range r.leases {
		l.awaitHolder()
	}
}

// everyPhase causes the fault in each of the four phases.
func (r *trial) everyPhase(f fault) {
	r.t.Helper()
	r.interrupt(r.prepareCommand(), whilePreparing, f)
	r.resume(migrateproto.Preparing)
	r.verify(r.consuls)
	if next := r.status().Next; next != r.switchCommand() {
		r.t.Errorf("the next command is %q", next)
	}
	r.thereAndBack(f, afterFence, afterLifting)
	r.thereAndBack(f, afterOpening, beforeLifting)
}

func (r *trial) thereAndBack(f fault, there, back moment) {
	r.t.Helper()
	r.interruptSwitch(there, f)
	r.resume(migrateproto.Switched)
	r.verify(r.holdfasts)
	r.interruptReturn(back, f)
	r.resume(migrateproto.Preparing)
	r.verify(r.consuls)
}

// revertBoth abandons a switch that has outlasted the sessions, and then a way back.
func (r *trial) revertBoth() {
	r.t.Helper()
	r.interruptSwitch(afterFence, killMigrate)
	eventually(r.t, func() error { // the fence refuses all other reads
		saved := r.direct(r.consuls[0]).await(http.MethodGet, "/v1/snapshot", "")
		contents, err := consuldata.ReadSnapshot(strings.NewReader(saved), func(*migrateproto.Key) error { return nil })
		if err == nil && len(contents.Sessions) > 0 {
			return fmt.Errorf("Consul still has the sessions %v", contents.Sessions)
		}
		return err
	})
	r.removeFence()
	r.take(r.status().Revert)
	r.expectPhase(migrateproto.Preparing)
	r.verify(r.consuls)

	r.resume(migrateproto.Switched)
	r.interruptReturn(afterLifting, killMigrate)
	r.placeFence()
	r.take(r.status().Revert)
	r.expectPhase(migrateproto.Switched)
	r.verify(r.holdfasts)
	r.goBack()
}

// revertTooLate tries to abandon a way back after Consul has accepted writes, which Holdfast lacks.
func (r *trial) revertTooLate() {
	r.t.Helper()
	unnoticed := r.judge.addUnnoticedWriter()
	r.resume(migrateproto.Switched)
	r.interruptReturn(afterLifting, killMigrate)
	unnoticed.awaitProgress()
	r.placeFence()
	if _, err := r.operator.try(r.status().Revert); err == nil || !strings.Contains(err.Error(), "writes that Holdfast lacks") {
		r.t.Fatalf("staying with Holdfast has ended with %v, want a refusal", err)
	}
	r.goBack()
}

// cutFromHoldfast leaves a machine with Consul. Its consul lock trusts reads, and must be told that they are stale.
func (r *trial) cutFromHoldfast() {
	r.t.Helper()
	lock := r.startCommandLock("cron", r.clients[:2]...)
	r.switchWithout(r.holdfasts, func() { lock.awaitHolders(2) })
	lock.stop()
	r.goBack()
}

func (r *trial) cutFromEverything() {
	r.t.Helper()
	r.switchWithout(slices.Concat(r.consuls, r.holdfasts, r.clients[1:]), func() {})
	r.goBack()
}

// switchWithout cuts the first client off from the peers during the switch, until it has lost its lease and meanwhile has returned.
func (r *trial) switchWithout(peers []*machine, meanwhile func()) {
	r.t.Helper()
	victim := r.clients[0]
	r.interruptSwitch(beforeFence, func(*harness.Process) func() {
		var restores []func()
		for _, peer := range peers {
			restores = append(restores, r.network.Drop(victim.Host, peer.Host, 1), r.network.Drop(peer.Host, victim.Host, 1))
		}
		return func() {
			r.resume(migrateproto.Switched)
			r.judge.writers[1:].verify(r.direct(r.holdfasts[0]))
			if r.leases[len(r.leases)-1].awaitHolder() == victim {
				r.t.Errorf("%s has renewed its session while it was cut off", victim.name)
			}
			meanwhile()
			for _, restore := range restores {
				restore()
			}
		}
	})
	r.verify(r.holdfasts)
}

// finalizeWithFaults ends the move, and then kills a node and each leader. It must be the last trip.
func (r *trial) finalizeWithFaults() {
	r.t.Helper()
	r.placeFence()
	r.take(r.switchCommand())
	r.take(r.status().Next + " -auto-approve")
	for _, f := range []fault{r.killNode, r.killHoldfastLeader, r.killConsulLeader} {
		repair := f(nil)
		repair()
		r.expectPhase(migrateproto.Finalized)
		r.judge.verify(r.holdfasts)
	}
}

func (r *trial) goBack() {
	r.t.Helper()
	r.removeFence()
	r.take(r.backCommand())
	r.verify(r.consuls)
}

func killMigrate(migrate *harness.Process) func() {
	migrate.Kill()
	return func() {}
}

func (r *trial) killNode(*harness.Process) func() {
	victim := r.clients[0]
	victim.holdfast.Kill()
	return func() { r.startHoldfast(victim) }
}

func (r *trial) killConsulLeader(*harness.Process) func() {
	victim := r.leader(r.consuls)
	victim.consul.Kill()
	return func() {
		victim.startConsul()
		r.awaitVoters(r.consuls)
	}
}

func (r *trial) killHoldfastLeader(*harness.Process) func() {
	victim := r.leader(r.holdfasts)
	victim.holdfast.Kill()
	return func() {
		r.startHoldfast(victim)
		r.awaitVoters(r.holdfasts)
	}
}

// awaitVoters returns when the cluster can lose a server again. A restarted one may have been removed, and rejoins without a vote.
func (r *trial) awaitVoters(cluster []*machine) {
	r.t.Helper()
	type member struct{ Voter bool }
	eventually(r.t, func() error {
		raft, err := get[struct{ Servers []member }](r.t.Context(), r.direct(r.leader(cluster)), "/v1/operator/raft/configuration")
		if err == nil && (len(raft.Servers) < servers || slices.Contains(raft.Servers, member{Voter: false})) {
			return fmt.Errorf("the servers are %+v", raft.Servers)
		}
		return err
	})
}

// newLease gives the first client a lock, for which the second one contends.
func (r *trial) newLease() {
	r.t.Helper()
	r.leases = append(r.leases, r.startLease(fmt.Sprint("leases/", len(r.leases)), r.clients[:2]...))
}

func (r *trial) interruptSwitch(at moment, f fault) {
	r.t.Helper()
	r.newLease()
	r.placeFence()
	r.interrupt(r.switchCommand(), at, f)
}

func (r *trial) interruptReturn(at moment, f fault) {
	r.t.Helper()
	r.newLease()
	r.removeFence()
	r.interrupt(r.backCommand(), at, f)
}

// start starts a command of holdfast migrate.
func (r *trial) start(command string) *harness.Process {
	r.t.Helper()
	switch {
	case strings.Contains(command, "-reverse"):
		r.judge.exclusion.headFor(migrateproto.Consul)
	case strings.Contains(command, "-switch"):
		r.judge.exclusion.headFor(migrateproto.Holdfast)
	}
	r.runs++
	r.t.Logf("%s $ %s", now(), command)
	return r.operator.start(fmt.Sprint("migrate", r.runs), command+" -auto-approve")
}

// finish returns the error of a command.
func (r *trial) finish(migrate *harness.Process) error {
	r.t.Helper()
	select {
	case <-migrate.Done():
	case <-time.After(patience):
		r.t.Fatalf("migrate has not exited:\n%s", migrate.Output())
	}
	err := migrate.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		r.t.Logf("%s migrate has ended with %v:\n%s", now(), err, migrate.Output())
	}
	return err
}

// take runs a command that must succeed.
func (r *trial) take(command string) {
	r.t.Helper()
	must(r.t, r.finish(r.start(command)))
}

// interrupt runs a command with a fault, which it may or may not survive.
func (r *trial) interrupt(command string, at moment, f fault) {
	r.t.Helper()
	migrate := r.start(command)
	reached := func() bool { return strings.Contains(migrate.Output(), at.printed) }
	wait.Until(2*time.Millisecond, patience, func() bool { return reached() || migrate.Exited() != nil })
	migrate.Signal(syscall.SIGSTOP)
	if phase := r.move().Phase; !reached() || phase != at.phase {
		r.t.Fatalf("migrate has stopped in the phase %q, want %+v:\n%s", phase, at, migrate.Output())
	}
	r.t.Logf("%s the fault begins at %+v", now(), at)
	repair := f(migrate)
	migrate.Signal(syscall.SIGCONT)
	_ = r.finish(migrate) // the status says how to continue
	repair()
}

// resume follows the printed steps until the move rests in a phase. They may revert the move first.
func (r *trial) resume(want migrateproto.Phase) {
	r.t.Helper()
	const maxSteps = 4
	for range maxSteps {
		s := r.status()
		if s.Phase == want && s.Unknown == "" && s.Fenced == (want == migrateproto.Switched) {
			return
		}
		r.t.Logf("%s in the phase %q, the advice is: %s", now(), s.Phase, s.Before)
		switch {
		case s.Phase == migrateproto.Switched && want == migrateproto.Preparing:
			r.removeFence()
			r.take(s.Revert)
		case s.Phase == migrateproto.Switched:
			r.t.Fatal("Holdfast serves, but Consul is not known to be fenced")
		default:
			r.obey(s.Before)
			r.take(s.Next)
		}
	}
	r.t.Fatalf("%d steps have not led to the phase %s", maxSteps, want)
}

// obey does what the status demands before the next command.
func (r *trial) obey(before string) {
	r.t.Helper()
	switch {
	case before == "":
	case strings.HasPrefix(before, "Add limits"):
		r.placeFence()
	case strings.HasPrefix(before, "Remove the fence"):
		r.removeFence()
	case strings.HasPrefix(before, "Prepare the machines"):
		r.expectRemaining()
	default:
		r.t.Fatalf("the fault is repaired, but the status demands: %s", before)
	}
}

// verify checks that only the cluster accepts writes, from all machines, and that it has lost none.
func (r *trial) verify(cluster []*machine) {
	r.t.Helper()
	r.judge.verify(cluster)
	r.expectRemaining()
}
