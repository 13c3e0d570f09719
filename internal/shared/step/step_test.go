// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package step

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestRun checks that each step is planned after the previous one completes, that it waits for its gates, and that the
// first failure stops the run.
func TestRun(t *testing.T) {
	broken := errors.New("broken")
	opens := func(after time.Duration, err error) HealthGate {
		from := time.Now()
		return func(context.Context) (string, error) {
			if time.Since(from) < after {
				return "not yet", nil
			}
			return "", err
		}
	}
	for name, tc := range map[string]struct {
		second func() *Step // the second of three steps
		err    string
		is     error
		done   string // the steps that ran
	}{
		"all succeed":            {second: func() *Step { return &Step{Precondition: opens(time.Second, nil), Done: opens(3*time.Second, nil)} }, done: "012"},
		"precondition times out": {second: func() *Step { return &Step{Precondition: opens(time.Hour, nil)} }, done: "0", is: context.DeadlineExceeded, err: "1: its precondition is not met: not yet"},
		"health check times out": {second: func() *Step { return &Step{Done: opens(time.Hour, nil)} }, done: "01", is: context.DeadlineExceeded, err: "1: the health check after this step failed: not yet"},
		"observation fails":      {second: func() *Step { return &Step{Precondition: opens(0, broken)} }, done: "0", is: broken, err: "1: its precondition is not met: broken"},
		"one fails":              {second: func() *Step { return &Step{Do: func(context.Context) error { return broken }} }, done: "0", is: broken, err: "1: broken"},
		"planning fails":         {second: func() *Step { return nil }, done: "0", is: broken, err: "broken"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var done, told strings.Builder
				n := 0
				err := Run(t.Context(), func(context.Context) (*Step, error) {
					s := &Step{}
					switch n {
					case 1:
						if s = tc.second(); s == nil {
							return nil, broken
						}
					case 3:
						return nil, nil
					}
					s.Text = fmt.Sprint(n)
					if s.Do == nil {
						s.Do = func(context.Context) error { done.WriteString(s.Text); return nil }
					}
					n++
					return s, nil
				}, Options{GateTimeout: 5 * time.Second, Progress: func(text string) { told.WriteString(text) }})
				if !errors.Is(err, tc.is) || err != nil && err.Error() != tc.err || done.String() != tc.done || !strings.HasPrefix(told.String(), tc.done) {
					t.Errorf("%v; done %s, reported %s", err, &done, &told)
				}
			})
		})
	}
}

// An observation that the deadline interrupts reports every node as unreachable.
func TestInterruptedObservation(t *testing.T) {
	for completed, want := range []string{"a is unreachable", "b is catching up"} {
		synctest.Test(t, func(t *testing.T) {
			gate := HealthGate(func(ctx context.Context) (string, error) {
				if completed--; completed >= 0 {
					return "b is catching up", nil
				}
				<-ctx.Done()
				return "a is unreachable", nil
			})
			if why, err := gate.wait(t.Context(), Options{}.withDefaults()); why != want || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %q, %v; want %q", why, err, want)
			}
		})
	}
}
