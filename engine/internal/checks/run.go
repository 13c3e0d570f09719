// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package checks

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// expire turns a check critical that nobody renewed in time.
func (a *Agent) expire(ctx context.Context, c *check) {
	for {
		a.mu.Lock()
		left := time.Until(c.until)
		if left <= 0 {
			if ctx.Err() == nil && c.status != api.HealthCritical {
				a.setLocked(c, api.HealthCritical, strings.TrimSuffix("Check TTL expired (last output before timeout follows): "+c.output, " (last output before timeout follows): "))
			}
			left = time.Duration(c.def.TTL) // an update now ends no sooner
		}
		a.mu.Unlock()
		if !sleep(ctx, left) {
			return
		}
	}
}

// repeat asks at intervals. The first time is by chance, so that those that were registered together do not stay so.
func (a *Agent) repeat(ctx context.Context, c *check) {
	every := time.Duration(c.def.Interval)
	for wait := rand.N(every); sleep(ctx, wait); wait = every {
		bound, cancel := context.WithTimeout(ctx, cmp.Or(time.Duration(c.def.Timeout), defaultTimeout))
		status, output := a.cfg.Probe(bound, &c.def)
		cancel()
		a.mu.Lock()
		if ctx.Err() == nil {
			a.setLocked(c, c.counted(status), output)
		}
		a.mu.Unlock()
	}
}

// counted is the status after a result, of which a check may want several in a row.
func (c *check) counted(status string) string {
	if status != api.HealthCritical {
		c.good, c.bad = c.good+1, 0
		if c.good >= c.def.SuccessBeforePassing {
			return status
		}
		return c.status
	}
	c.good, c.bad = 0, c.bad+1
	critical := max(c.def.FailuresBeforeCritical, 1)
	warning := max(c.def.FailuresBeforeWarning, 1)
	if c.def.FailuresBeforeWarning == 0 {
		warning = critical
	}
	switch {
	case c.bad >= critical:
		return api.HealthCritical
	case c.bad >= warning:
		return api.HealthWarning
	}
	return c.status
}

func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// probe asks once.
func probe(ctx context.Context, d *Definition) (status, output string) {
	if d.TCP != "" {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", d.TCP)
		if err != nil {
			return api.HealthCritical, err.Error()
		}
		_ = conn.Close() // it answered
		return api.HealthPassing, fmt.Sprintf("TCP connect %s: Success", d.TCP)
	}
	method := cmp.Or(d.Method, http.MethodGet)
	r, err := http.NewRequestWithContext(ctx, method, d.HTTP, strings.NewReader(d.Body))
	if _, invalid := errors.AsType[*url.Error](err); invalid { // its text may contain parts of a password
		return api.HealthCritical, "the URL of the check is invalid"
	}
	if err != nil {
		return api.HealthCritical, err.Error()
	}
	shown := d.HTTP
	if r.URL.User != nil {
		public := *r.URL
		public.User = nil
		shown = public.String()
	}
	for name, values := range d.Header {
		r.Header[http.CanonicalHeaderKey(name)] = values
		if strings.EqualFold(name, "Host") && len(values) > 0 {
			r.Host = values[0]
		}
	}
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{ServerName: d.TLSServerName, InsecureSkipVerify: d.TLSSkipVerify, MinVersion: tls.VersionTLS12}, //nolint:gosec // as the client asks
	}}
	resp, err := client.Do(r)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		failed.URL = shown // net/http keeps the user name, which may be a token
	}
	if err != nil {
		return api.HealthCritical, err.Error()
	}
	defer func() { _ = resp.Body.Close() }()                    // it was only read
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxOutput)) // what came of it is told
	output = fmt.Sprintf("HTTP %s %s: %s Output: %s", method, shown, resp.Status, body)
	switch {
	case resp.StatusCode >= 200 && resp.StatusCode < 300:
		return api.HealthPassing, output
	case resp.StatusCode == http.StatusTooManyRequests:
		return api.HealthWarning, output
	}
	return api.HealthCritical, output
}
