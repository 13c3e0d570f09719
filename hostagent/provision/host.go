// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package provision

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Host provisions one host. Its directory, mode 0700, holds the record. Safe for
// concurrent use, also by several processes: runs exclude each other.
type Host struct {
	// Output, if set before a run, receives each line that a step's commands print, without secrets. It is called from another
	// goroutine, between the events of that step.
	Output func(step, line string)

	// Uploads is the directory in which uploaded files wait for their steps. It may be changed before the first use.
	Uploads string

	dir, node string
	// attempt runs a step once. For a file step, it returns the state of the written file.
	attempt func(ctx context.Context, s *Step, g runInputs) (*Disk, error)
}

// runInputs holds the inputs that all steps of a run share.
type runInputs struct {
	key Key
	// secrets holds the secrets of all steps, because a command may print what an earlier step wrote. unknown names the
	// secrets whose values are unavailable. If there are any, output cannot be redacted and is not shown.
	secrets, unknown []string
	// lock is the run's lock file, which commands inherit (see Host.lock).
	lock *os.File
	// output is Host.Output.
	output func(step, line string)
}

// NewHost returns the host of a node, which keeps its record in dir.
func NewHost(dir, node string) *Host {
	h := &Host{Uploads: filepath.Join(dir, uploadsName), dir: dir, node: node}
	h.attempt = h.do
	return h
}

// Kind is the type of an Event.
type Kind string

// Kinds of events.
const (
	EventStart  Kind = "start"  // a step started
	EventRetry  Kind = "retry"  // an attempt failed with Err, and the next one starts after Wait
	EventDone   Kind = "done"   // a step succeeded
	EventFailed Kind = "failed" // a step failed and will not be retried
	EventForget Kind = "forget" // a step was forgotten
)

// Event reports the progress of a run. It never contains a secret.
type Event struct {
	Kind     Kind
	Decision Decision
	Attempt  int // from 1
	Wait     time.Duration
	Err      error
}

// Result is the outcome of a run.
type Result struct {
	Plan Plan
	// Done lists the steps that were completed, in order.
	Done []string
	// Failed is the step that stopped the run, if any.
	Failed string
}

// StepError is the failure of a step.
type StepError struct {
	Step     string
	Attempts int
	Err      error
}

// Error implements error.
func (e *StepError) Error() string {
	if e.Attempts <= 1 {
		return fmt.Sprintf("step %s failed: %v", e.Step, e.Err)
	}
	return fmt.Sprintf("step %s failed %d times: %v", e.Step, e.Attempts, e.Err)
}

// Unwrap returns the cause.
func (e *StepError) Unwrap() error { return e.Err }

// Plan returns what Run would do. It changes nothing and does not wait for a run in progress, so the result may reflect
// an intermediate state. It reads the files of completed steps, and blocks if their disk hangs.
func (h *Host) Plan(steps []Step) (Plan, error) {
	if err := Validate(steps); err != nil {
		return nil, err
	}
	key, _, err := readKey(vfs.OS{}, h.dir)
	if err != nil {
		return nil, err
	}
	plan, _, err := h.plan(context.Background(), steps, key, true)
	return plan, err
}

// Record returns the host's record without inspecting any other file.
func (h *Host) Record() (Record, error) { return readRecord(vfs.OS{}, h.dir) }

// plan computes the plan. It inspects the files of completed steps only if look is true.
func (h *Host) plan(ctx context.Context, steps []Step, key Key, look bool) (Plan, Record, error) {
	record, err := readRecord(vfs.OS{}, h.dir)
	if err != nil {
		return nil, record, err
	}
	facts, err := h.facts(ctx, steps, record, key, look)
	if err != nil {
		return nil, record, err
	}
	return MakePlan(steps, facts), record, nil
}

// Run computes a plan and executes it in order. It stops when ctx is done, or with a *StepError at the first step that
// fails. The start and the result of each step are durable before the run proceeds. If report is not nil, it is called
// from the calling goroutine. Run returns ErrBusy if another run is in progress.
func (h *Host) Run(ctx context.Context, steps []Step, report func(Event)) (Result, error) {
	return h.run(ctx, steps, report, false)
}

// Resume completes an interrupted Run of the same steps. Unlike Run, it repeats nothing that requires a new request. A
// step that failed earlier stops it, with ErrFailedBefore in the *StepError. Files are not inspected, so changes made
// to them since are kept.
func (h *Host) Resume(ctx context.Context, steps []Step, report func(Event)) (Result, error) {
	return h.run(ctx, steps, report, true)
}

func (h *Host) run(ctx context.Context, steps []Step, report func(Event), resume bool) (res Result, err error) {
	if err := Validate(steps); err != nil {
		return res, err
	}
	lock, err := h.lock()
	if err != nil {
		return res, err
	}
	defer func() { unlock(lock, errors.Is(err, ErrHeld)) }()
	key, err := makeKey(vfs.OS{}, h.dir)
	if err != nil {
		return res, err
	}
	plan, record, err := h.plan(ctx, steps, key, !resume)
	if err != nil {
		return res, err
	}
	res.Plan = plan
	if report == nil {
		report = func(Event) {}
	}
	r := &run{host: h, record: record, given: runInputs{key: key, lock: lock, output: h.Output}, report: report}
	byName := map[string]*Step{}
	for i := range steps {
		byName[steps[i].Name] = &steps[i]
		r.given.secrets = append(r.given.secrets, steps[i].secrets()...)
		r.given.unknown = append(r.given.unknown, steps[i].unknown()...)
	}
	slices.Sort(r.given.unknown)
	r.given.unknown = slices.Compact(r.given.unknown)
	if !resume { // otherwise they may be for a spec that is about to arrive
		if err := h.sweepInboxes(plan); err != nil {
			return res, err
		}
	}
	if err := h.completeInboxes(ctx, steps, plan); err != nil {
		return res, err
	}
	if err := r.due(plan); err != nil {
		return res, err
	}
	for _, d := range plan {
		switch {
		case d.Action == Forget:
			if err := r.forget(d); err != nil {
				return res, err
			}
		case resume && d.failed:
			res.Failed = d.Step
			return res, &StepError{Step: d.Step, Err: fmt.Errorf("%s, and is %w", d.Why, ErrFailedBefore)}
		case len(d.Unknown) > 0:
			res.Failed = d.Step
			return res, &StepError{Step: d.Step, Err: fmt.Errorf("its secret %s is %w", strings.Join(d.Unknown, ", "), ErrUnknownSecret)}
		case d.Runs():
			if err := r.step(ctx, byName[d.Step], d); err != nil {
				res.Failed = d.Step
				return res, err
			}
			res.Done = append(res.Done, d.Step)
		default:
			r.skipped = append(r.skipped, byName[d.Step])
		}
	}
	return res, nil
}

// lock acquires the host's lock. The lock belongs to the open file, so commands that inherit the file hold it too. This
// prevents a step that outlives a killed agent from running twice concurrently. The kernel releases the lock when the
// last holder exits.
func (h *Host) lock() (*os.File, error) {
	if err := (vfs.OS{}).MkdirAll(h.dir); err != nil {
		return nil, err
	}
	l, err := (vfs.OS{}).Lock(filepath.Join(h.dir, lockName))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%w: %w", ErrBusy, err)
	}
	if err != nil {
		return nil, err
	}
	f, ok := l.(*os.File)
	if !ok {
		return nil, errors.Join(fmt.Errorf("the lock of %s is not a file: %w", h.dir, errors.ErrUnsupported), l.Close())
	}
	return f, nil
}

// unlock releases the lock, even if a command left behind a process that inherited it. If held is true, a killed
// command is still blocked in the kernel and keeps the lock until it exits.
func unlock(lock *os.File, held bool) {
	if !held {
		_ = unix.Flock(int(lock.Fd()), unix.LOCK_UN) // if this fails, Close releases the lock unless another process has the file
	}
	_ = lock.Close()
}

// A run is one execution of a plan. It holds the lock.
type run struct {
	host   *Host
	record Record
	given  runInputs
	report func(Event)
	// watched are the earlier file steps whose files are as recorded, and skipped the earlier steps that have yet to be inspected.
	watched, skipped []*Step
}

func (r *run) forget(d Decision) error {
	if err := r.host.removeTrace(d.Step); err != nil {
		return err
	}
	delete(r.record.Steps, d.Step)
	if err := writeRecord(vfs.OS{}, r.host.dir, r.record); err != nil {
		return err
	}
	r.report(Event{Kind: EventForget, Decision: d})
	return nil
}

// due marks the steps that must run with another step. This is recorded before any of them
// runs, so that a crash in between does not leave them marked as finished.
func (r *run) due(plan Plan) error {
	changed := false
	for _, d := range plan {
		if e, ok := r.record.Steps[d.Step]; ok && d.forced && e.State == Finished {
			e.State = Due
			r.record.Steps[d.Step], changed = e, true
		}
	}
	if !changed {
		return nil
	}
	return writeRecord(vfs.OS{}, r.host.dir, r.record)
}

func (r *run) put(s *Step, d Decision, state string, disk *Disk) error {
	r.record.Steps[s.Name] = Entry{Hash: d.hash, Attributes: d.attrs, State: state, At: time.Now().UTC().Truncate(time.Second), Disk: disk}
	return writeRecord(vfs.OS{}, r.host.dir, r.record)
}

func (r *run) step(ctx context.Context, s *Step, d Decision) error {
	if !retry.Sleep(ctx, s.PauseBefore) {
		return &StepError{Step: s.Name, Err: context.Cause(ctx)}
	}
	if err := r.watch(ctx); err != nil {
		return &StepError{Step: s.Name, Err: err}
	}
	if err := r.put(s, d, Started, nil); err != nil {
		return err
	}
	r.report(Event{Kind: EventStart, Decision: d, Attempt: 1})
	disk, attempts, err := r.attempts(ctx, s, d)
	if err == nil {
		err = r.adopt(ctx, s)
	}
	if err != nil {
		err = &StepError{Step: s.Name, Attempts: attempts, Err: err}
		if ctx.Err() == nil { // a canceled step stays "started"
			err = errors.Join(err, r.put(s, d, Failed, nil))
		}
		r.report(Event{Kind: EventFailed, Decision: d, Attempt: attempts, Err: err})
		return err
	}
	if err := r.put(s, d, Finished, disk); err != nil {
		return err
	}
	r.report(Event{Kind: EventDone, Decision: d, Attempt: attempts})
	return r.host.removeInbox(s.Name)
}

// attempts runs a step until it succeeds or its retries are exhausted.
func (r *run) attempts(ctx context.Context, s *Step, d Decision) (*Disk, int, error) {
	for n := 1; ; n++ {
		limit := fmt.Errorf("%w: more than %v", ErrTimeout, s.timeout())
		bounded, cancel := context.WithTimeoutCause(ctx, s.timeout(), limit)
		disk, err := r.host.attempt(bounded, s, r.given)
		cancel()
		if err == nil {
			return disk, n, nil
		}
		// A command that is blocked in the kernel could still take effect, so do not start another.
		if ctx.Err() != nil || n > s.Retries || errors.Is(err, ErrHeld) {
			return nil, n, err
		}
		r.report(Event{Kind: EventRetry, Decision: d, Attempt: n, Wait: s.backoff(n), Err: err})
		if !retry.Sleep(ctx, s.backoff(n)) {
			return nil, n, errors.Join(context.Cause(ctx), err)
		}
	}
}

func (h *Host) do(ctx context.Context, s *Step, g runInputs) (*Disk, error) {
	switch {
	case s.File != nil && s.uploads():
		return nil, h.place(ctx, s)
	case s.File != nil:
		return writeFile(s, g.key)
	case s.uploads():
		return nil, runScripts(ctx, h.node, s, g, h.inbox(s.Name))
	}
	return nil, runShell(ctx, h.node, s, g)
}
