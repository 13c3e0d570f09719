// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package walkthrough runs CockroachDB's walkthrough of WAL failover on test machines. It contains the walkthrough's
// two scripts, changed to use another unit name and to exit after the last "Unstalling". The data disk's device numbers
// are substituted at run time.
package walkthrough

import (
	"context"
	"embed"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/traffic"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

//go:embed *.sh
var scripts embed.FS

// The scripts: Flip stalls for 5, 15 and 40 s, Long for 100 s.
const (
	Flip = "wal-flip.sh"
	Long = "long-stall.sh"
)

// numbersInScript is the data disk's major:minor as it appears in the scripts.
const numbersInScript = "259:0"

// Interval is one stall of a script.
type Interval struct{ From, To time.Time }

func (i Interval) Length() time.Duration { return i.To.Sub(i.From) }

// intervals parses a script's output into stalls, using the dates that it printed. An "Unstalling" line without a
// preceding date is dated with the parameter end.
func intervals(out string, end time.Time) ([]Interval, error) {
	var all []Interval
	var at time.Time
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		word := strings.ToLower(line)
		switch {
		case strings.HasPrefix(word, "stalling"):
			if at.IsZero() {
				return nil, fmt.Errorf("no date before %q in:\n%s", line, out)
			}
			all = append(all, Interval{From: at})
		case strings.HasPrefix(word, "unstalling"):
			if len(all) == 0 {
				return nil, fmt.Errorf("nothing was stalled before %q in:\n%s", line, out)
			}
			if at.IsZero() {
				at = end
			}
			all[len(all)-1].To = at
		default:
			var err error
			if at, err = time.Parse(time.UnixDate, line); err != nil {
				return nil, fmt.Errorf("%w in:\n%s", err, out)
			}
			continue
		}
		at = time.Time{}
	}
	return all, nil
}

// Sample is a node's failover status at one point in time.
type Sample struct {
	At       time.Time
	Failover *api.Failover // nil if the node did not respond
	writes   int           // writes acknowledged to the cluster's clients so far
}

// Shell runs commands on a machine. It is implemented by vm.Shell.
type Shell interface {
	Run(ctx context.Context, command string) (string, error)
	Upload(ctx context.Context, name string, mode uint32, content io.Reader) error
}

// Node is a machine whose data disk hangs.
type Node struct {
	Name    string
	Shell   Shell  // a dedicated connection, which the script occupies until it exits
	Numbers string // major:minor of the data disk
	Store   func(context.Context) (api.Store, error)
}

func (n Node) sample(ctx context.Context, l *traffic.Traffic) Sample {
	st, err := n.Store(ctx)
	s := Sample{At: time.Now(), writes: l.Acknowledged()}
	if err == nil {
		s.Failover = &st.Failover
	}
	return s
}

// failoverMemory is how long a log remembers a failover. If it fails over again within this time, it stays on the side disk
// twice as long as before.
const failoverMemory = time.Minute

// settle waits until the log has forgotten earlier failovers, so that its time on the side disk depends only on the
// next stall.
func (n Node) settle(t *testing.T) {
	t.Helper()
	wait.Within(t, 5*time.Minute, n.Name+" has not switched for "+failoverMemory.String(), func() bool {
		st, err := n.Store(t.Context())
		if err != nil || st.Failover.LastSwitch == nil {
			return err == nil
		}
		out, err := n.Shell.Run(t.Context(), "date +%s") // the node's clock differs from the test's
		if err != nil {
			t.Fatal(err)
		}
		now, err := strconv.ParseInt(strings.TrimSpace(out), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return time.Unix(now, 0).Sub(st.Failover.LastSwitch.At) > failoverMemory
	})
}

// Run runs a script on a node as root, and samples the node's failover status until the script exits. The last sample
// is taken after the log has returned to its data disk or the engine has restarted.
func (n Node) Run(t *testing.T, script string, l *traffic.Traffic) ([]Interval, []Sample) {
	t.Helper()
	b, err := scripts.ReadFile(script)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(b), numbersInScript, n.Numbers)
	if err := n.Shell.Upload(t.Context(), "/run/"+script, 0o777, strings.NewReader(text)); err != nil {
		t.Fatal(err)
	}
	n.settle(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	samples := []Sample{n.sample(ctx, l)} // precedes every stall, regardless of clock skew
	var asking sync.WaitGroup
	asking.Go(func() {
		tick := time.NewTicker(500 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			samples = append(samples, n.sample(ctx, l))
			<-tick.C
		}
	})
	out, err := n.Shell.Run(t.Context(), "sudo env LC_ALL=C bash /run/"+script)
	if err != nil {
		t.Error(err)
	}
	stalls, err := intervals(out, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	wait.Within(t, 2*time.Minute, n.Name+" writes to its data disk again", func() bool {
		f := n.sample(t.Context(), l).Failover
		return f != nil && f.Active == "primary" && f.Off == ""
	})
	cancel()
	asking.Wait()
	return stalls, append(samples, n.sample(t.Context(), l))
}

func lastSwitch(f *api.Failover) string {
	if f.LastSwitch == nil {
		return ""
	}
	return "; " + f.LastSwitch.Reason
}

// WritesIn returns the number of writes acknowledged during i.
func WritesIn(samples []Sample, i Interval) int {
	first, last := -1, 0
	for _, s := range samples {
		if s.At.Before(i.From) || s.At.After(i.To) {
			continue
		}
		if last = s.writes; first < 0 {
			first = last
		}
	}
	return last - max(first, 0)
}

// failoverBefore returns the last status sampled before t, or nil if the node had not responded. The first sample
// always counts as before t.
func failoverBefore(samples []Sample, t time.Time) *api.Failover {
	found := samples[0].Failover
	for _, s := range samples[1:] {
		if s.At.Before(t) && s.Failover != nil {
			found = s.Failover
		}
	}
	return found
}

// Flips checks the result of the Flip script. For each stall shorter than max_sync_duration, the log must have switched
// to the side disk for about the length of the stall and switched back, and writes must have continued. The last stall
// lasts exactly max_sync_duration, so the engine may have exited. survived is true if it did not.
func Flips(t *testing.T, stalls []Interval, samples []Sample, survived bool) {
	t.Helper()
	if len(stalls) != 3 {
		t.Fatalf("%d stalls: %v", len(stalls), stalls)
	}
	for i, stall := range stalls {
		end := time.Now()
		if i+1 < len(stalls) {
			end = stalls[i+1].From
		}
		before, after := failoverBefore(samples, stall.From), failoverBefore(samples, end)
		if before == nil || after == nil {
			t.Fatalf("the node did not respond before or after the stall of %s", stall.Length())
		}
		writes := WritesIn(samples, stall)
		if writes == 0 {
			t.Errorf("in the stall of %s no write arrived", stall.Length())
		}
		if i == len(stalls)-1 && !survived {
			t.Logf("stall of %s: the engine was restarted, %d writes meanwhile", stall.Length(), writes)
			break // the restart reset its counters
		}
		switches := int(after.SwitchCount) - int(before.SwitchCount)
		aside := time.Duration(after.SecondaryDurationNS - before.SecondaryDurationNS)
		t.Logf("stall of %s: %d switches, %s on the side disk, %d writes meanwhile%s", stall.Length(), switches, aside.Round(time.Millisecond), writes, lastSwitch(after))
		if switches != 2 {
			t.Errorf("the stall of %s caused %d switches, want 2", stall.Length(), switches)
		}
		if aside < stall.Length()-3*time.Second || aside > stall.Length()+15*time.Second {
			t.Errorf("in the stall of %s the log was on the side disk for %s", stall.Length(), aside)
		}
	}
}
