// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"

	"github.com/miekg/dns"
)

// The figures of an outage.
var (
	answeredDNS      = figure{"DNS answered", percent}
	answeredUseCache = figure{"DNS with use_cache answered", percent}
	answeredCached   = figure{"HTTP with ?cached answered", percent}
)

// outage pauses all servers, and then repeats requests that the client nodes have just served. A failed request only
// lowers the measured result, but a wrong response is an error. Elections are not counted.
func outage(ctx context.Context, t *trial) error {
	s := t.size.small(1)
	parse := s.instances(anyNode)
	lookUp := func(ctx context.Context, at *node) error {
		conn, err := dialDNS(at)
		if err != nil {
			return err
		}
		defer conn.Close()
		return s.question(dns.TypeA).send(ctx, conn)
	}
	kinds := []struct {
		figure  figure
		request func(context.Context) error
	}{
		{answeredDNS, func(ctx context.Context) error { return lookUp(ctx, t.plainClient()) }},
		{answeredUseCache, func(ctx context.Context) error { return lookUp(ctx, t.cachingClient()) }},
		{answeredCached, func(ctx context.Context) error {
			return t.app(t.plainClient()).expect(ctx, s.path()+"?cached", parse, 0)
		}},
	}
	for _, kind := range kinds {
		if err := t.await(ctx, "a response before the outage", kind.request); err != nil {
			return err
		}
	}
	for _, n := range t.servers {
		n.Signal(syscall.SIGSTOP)
		defer n.Signal(syscall.SIGCONT)
	}
	const requests = 10 // per kind and run
	for range t.runs {
		if err := sleep(ctx, 2*t.duration); err != nil {
			return err
		}
		answered := make([]atomic.Int64, len(kinds))
		err := each(ctx, requests*len(kinds), requests*len(kinds), func(ctx context.Context, i int) error {
			ctx, cancel := context.WithTimeout(ctx, 2*t.duration)
			defer cancel()
			if err := kinds[i/requests].request(ctx); err == nil {
				answered[i/requests].Add(1)
			} else if errors.Is(err, errWrong) {
				t.fail(err)
			}
			return nil
		})
		if err != nil {
			return err
		}
		for i, kind := range kinds {
			t.record(kind.figure, 100*float64(answered[i].Load())/requests)
		}
	}
	return nil
}
