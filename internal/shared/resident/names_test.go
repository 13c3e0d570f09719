// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resident

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAddressCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type response struct {
			addresses []string
			err       error
		}
		responses := make(chan response, 1)
		var lookups atomic.Int32
		c := &addressCache{lookup: func(context.Context, string) ([]string, error) {
			lookups.Add(1)
			r := <-responses
			return r.addresses, r.err
		}}
		expect := func(step string, after time.Duration, want ...string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			start := time.Now()
			got, err := c.addresses(ctx, "peer")
			if !slices.Equal(got, want) || (err == nil) != (want != nil) || time.Since(start) != after {
				t.Errorf("%s: %v, %v after %v, want %v after %v", step, got, err, time.Since(start), want, after)
			}
		}
		expect("the first lookup is blocked", time.Second)
		responses <- response{addresses: []string{"10.0.0.1"}}
		synctest.Wait()

		expect("a later lookup is blocked", staleAfter, "10.0.0.1")
		expect("it is still blocked", 0, "10.0.0.1")
		if n := lookups.Load(); n != 2 {
			t.Errorf("%d lookups, want 2", n)
		}
		responses <- response{addresses: []string{"10.0.0.2"}}
		synctest.Wait()

		responses <- response{err: &net.DNSError{IsTemporary: true}}
		expect("the server fails after a slow response with a new address", 0, "10.0.0.2")
		responses <- response{addresses: []string{"10.0.0.3"}}
		expect("the address changes", 0, "10.0.0.3")
		responses <- response{err: &net.DNSError{IsNotFound: true}}
		expect("the name is removed", 0)
		if len(c.mu.hosts) > 0 {
			t.Error("a name without addresses is still cached")
		}
	})
}

func TestDialAny(t *testing.T) {
	refused := errors.New("refused")
	for _, tc := range []struct {
		ips   []string
		after time.Duration
		err   error
	}{
		{[]string{"up", "dropped"}, 0, nil},
		{[]string{"down", "up"}, 0, nil},
		{[]string{"dropped", "dropped", "up"}, 2 * nextAddressAfter, nil},
		{[]string{"down", "down"}, 0, refused},
		{[]string{"dropped"}, time.Minute, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			start := time.Now()
			conn, err := dialAny(ctx, tc.ips, func(ctx context.Context, ip string) (net.Conn, error) {
				switch ip {
				case "up":
					conn, _ := net.Pipe()
					return conn, nil
				case "down":
					return nil, refused
				}
				<-ctx.Done()
				return nil, ctx.Err()
			})
			if !errors.Is(err, tc.err) || (conn == nil) != (tc.err != nil) || time.Since(start) != tc.after {
				t.Errorf("%v: %v after %v, want %v after %v", tc.ips, err, time.Since(start), tc.err, tc.after)
			}
		})
	}
}
