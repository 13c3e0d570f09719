// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package wait

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Benchmarks report the times of Poll, and tests in virtual time depend on those of Retry.
func TestSchedule(t *testing.T) {
	const attempt, interval, limit = 3 * time.Second, 10 * time.Second, 35 * time.Second
	failed := errors.New("failed")
	for _, tc := range []struct {
		name        string
		results     []error // the last one repeats
		want        error
		retry, poll time.Duration
	}{
		{"immediately", []error{nil}, nil, attempt, attempt},
		{"third attempt", []error{failed, failed, nil}, nil, 2*interval + attempt, 2*interval + 3*attempt},
		{"never", []error{failed}, failed, 4*interval + attempt, limit},
		{"permanent", []error{Permanent(failed), nil}, failed, attempt, attempt},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			try := func() error {
				time.Sleep(attempt)
				calls++
				return tc.results[min(calls, len(tc.results))-1]
			}
			began := time.Now()
			err := Retry(interval, limit, try)
			if !errors.Is(err, tc.want) || time.Since(began) != tc.retry {
				t.Errorf("%s: Retry returned %v after %v, want %v after %v", tc.name, err, time.Since(began), tc.want, tc.retry)
			}
			calls = 0
			began = time.Now()
			took, err := Poll(t.Context(), interval, limit, func(context.Context) error { return try() })
			if !errors.Is(err, tc.want) || time.Since(began) != tc.poll || (err == nil && took != tc.poll) {
				t.Errorf("%s: Poll returned %v, %v after %v, want %v after %v", tc.name, took, err, time.Since(began), tc.want, tc.poll)
			}
		})
	}
}
