// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// unreachable is a catalog without a leader.
type unreachable struct{ Catalog }

func (unreachable) Own(context.Context) (Listing, error) { return Listing{}, context.DeadlineExceeded }
func (unreachable) Register(context.Context, api.CatalogRegistration, string) error {
	return context.DeadlineExceeded
}

func TestTTLOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Node: "n", Dir: t.TempDir(), Catalog: unreachable{}, Logger: hclog.NewNullLogger()}
		cfg.Probe = func(context.Context, *servicedef.Check) (string, string) { return api.HealthPassing, "page" }
		page := servicedef.Check{Name: "page", HTTP: "http://localhost/", Interval: servicedef.Duration(time.Second), Status: api.HealthPassing}
		a, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(a.AddCheck(t.Context(), page, nil), a.Close(t.Context())); err != nil {
			t.Fatal(err)
		}

		cfg.TTLOnly = true
		if a, err = Open(cfg); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = a.Close(t.Context()) }()
		time.Sleep(2 * time.Second)
		if stored := a.Checks(nil)["page"]; stored.Status != api.HealthCritical || !strings.Contains(stored.Output, probesForbidden) {
			t.Errorf("the stored check: %+v", stored)
		}
		for _, err := range []error{a.AddCheck(t.Context(), page, nil), a.AddService(t.Context(), servicedef.Service{NodeService: api.NodeService{Service: "web"}, Checks: []servicedef.Check{page}}, false, nil)} {
			if _, refused := errors.AsType[*Refusal](err); !refused {
				t.Errorf("a new HTTP check: %v", err)
			}
		}
		if err := a.AddCheck(t.Context(), servicedef.Check{Name: "ttl", TTL: servicedef.Duration(time.Hour)}, nil); err != nil {
			t.Error(err)
		}
	})
}
