// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

func defineCheck(t *testing.T, a *Agent, interval, check string) {
	t.Helper()
	err := a.SetDefinitions(t.Context(), servicedef.Definitions{CheckUpdateInterval: interval, Checks: []json.RawMessage{[]byte(check)}})
	if err != nil {
		t.Fatal(err)
	}
}

// The test fails if the comparison includes a deferred output.
func TestOutputIsWrittenAtItsInterval(t *testing.T) {
	for configured, interval := range map[string]time.Duration{"": 5 * time.Minute, "20s": 20 * time.Second, "1h": time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c := newMemory(t)
			a := open(t, "", c, func(context.Context, *servicedef.Check) (string, string) {
				return api.HealthPassing, time.Now().String()
			})
			defer a.Close(t.Context())
			every := interval / 10
			defineCheck(t, a, configured, fmt.Sprintf(`{"name": "c", "tcp": "127.0.0.1:1", "status": "passing", "interval": %q}`, every))
			var mu sync.Mutex
			last := time.Now()
			gaps := map[time.Duration]bool{}
			c.fail.Store(new(func(*api.CatalogRegistration) error {
				mu.Lock()
				defer mu.Unlock()
				gaps[time.Since(last)] = true
				last = time.Now()
				return nil
			}))
			time.Sleep(10 * interval)
			mu.Lock()
			defer mu.Unlock()
			for gap := range gaps {
				if gap < interval/2 || gap > interval*3/2+every {
					t.Errorf("interval %v: two writes are %v apart", interval, gap)
				}
			}
			if len(gaps) < 6 {
				t.Errorf("interval %v: too few writes, or no jitter: %v", interval, gaps)
			}
		})
	}
}

func TestOutputThatDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := open(t, "", c, nil)
		defer a.Close(t.Context())
		for _, step := range []struct {
			name, interval, status, output string
			wait                           time.Duration
			want                           string
		}{
			{"the first reason of a failure", "1h", "critical", "refused", time.Minute, "refused"},
			{"a further one", "1h", "critical", "timeout", 29 * time.Minute, "refused"},
			{"a new status", "1h", "passing", "1", 0, "1"},
			{"the longest duration", "2562047h", "passing", "2", time.Hour, "1"},
			{"a shorter interval", "2s", "passing", "2", 3 * time.Second, "2"},
			{"no interval", "0s", "passing", "3", 0, "3"},
		} {
			defineCheck(t, a, step.interval, `{"name": "c", "ttl": "24h"}`)
			err := a.Update(t.Context(), "c", step.status, step.output, nil)
			if err != nil {
				t.Fatal(err)
			}
			synctest.Sleep(step.wait)
			if got := c.m.Catalog().ChecksOf("n")[0].Output; got != step.want {
				t.Errorf("%s: the catalog has the output %q, want %q", step.name, got, step.want)
			}
		}
	})
}
