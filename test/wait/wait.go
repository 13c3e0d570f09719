// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package wait polls for conditions in tests and benchmarks. It also works in the virtual time of testing/synctest.
//
// Tests use [Within], or [Retry] and [Until] if they report a timeout themselves. Programs that can be interrupted, or
// that measure how long they wait, use [Poll].
package wait

import (
	"context"
	"errors"
	"testing"
	"time"
)

// Within polls the condition yes until it returns true, and fails the test if that takes longer than the duration bound. On
// timeout, it logs the strings that the arguments why point to. The condition may update them to explain the failure.
func Within(t testing.TB, bound time.Duration, what string, yes func() bool, why ...*string) {
	t.Helper()
	began := time.Now()
	if !Until(300*time.Millisecond, bound, yes) {
		for _, w := range why {
			t.Log(*w)
		}
		t.Fatalf("%s: timed out after %s", what, bound)
	}
	t.Logf("%s: after %s", what, time.Since(began).Round(100*time.Millisecond))
}

// Until calls yes once per interval, and reports whether it returned true. It gives up at the first false after limit.
func Until(interval, limit time.Duration, yes func() bool) bool {
	began := time.Now()
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for !yes() {
		if time.Since(began) > limit {
			return false
		}
		<-tick.C
	}
	return true
}

// Retry is like [Until] for a function that can fail. It returns the last error.
func Retry(interval, limit time.Duration, try func() error) (err error) {
	Until(interval, limit, func() bool {
		err = try()
		return err == nil || isPermanent(err)
	})
	return err
}

// Poll calls try until it succeeds, and returns how long that took. Otherwise it returns limit and the last error. The
// context of try ends after limit.
//
// Poll pauses for the whole interval after each attempt, so that slow attempts do not add load to what is measured.
func Poll(ctx context.Context, interval, limit time.Duration, try func(context.Context) error) (time.Duration, error) {
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return time.Since(start), nil
		}
		if isPermanent(err) {
			return limit, err
		}
		select {
		case <-ctx.Done():
			return limit, err
		case <-time.After(interval):
		}
	}
}

// Permanent marks an error that ends [Retry] or [Poll] immediately, such as the exit of the awaited process.
func Permanent(err error) error { return permanentError{err} }

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

func isPermanent(err error) bool { return errors.As(err, new(permanentError)) }
