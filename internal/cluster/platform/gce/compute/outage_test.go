// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/api/googleapi"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// During an outage, only the first call of a plan waits for the whole retry period.
func TestOutage(t *testing.T) {
	for name, fail := range map[string]func(context.Context) error{
		"503":         func(context.Context) error { return &googleapi.Error{Code: http.StatusServiceUnavailable} },
		"no response": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const retryFor = 3 * time.Minute
				c := New(model.Config{Place: model.Place{API: model.API{RetryFor: retryFor}}})
				c.once.Do(func() {}) // the calls need no client of Google's
				call := func(f func(context.Context) error) (time.Duration, error) {
					start := time.Now()
					err := c.do(t.Context(), "instances.list", "", f)
					return time.Since(start), err
				}
				if took, err := call(fail); !errors.Is(err, model.ErrTemporary) || took < retryFor/2 || took > retryFor+probeTimeout {
					t.Errorf("the first call took %v: %v", took, err)
				}
				if took, err := call(fail); !errors.Is(err, model.ErrTemporary) || took > probeTimeout {
					t.Errorf("the second call took %v: %v", took, err)
				}
				if _, err := call(func(context.Context) error { return nil }); err != nil {
					t.Fatal(err)
				}
				if took, _ := call(fail); took < retryFor/2 {
					t.Errorf("after the outage, a call gave up after %v", took)
				}
			})
		})
	}
}
