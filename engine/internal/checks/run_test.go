// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package checks

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// unreachable is a catalog without a leader.
type unreachable struct{ Catalog }

func (unreachable) Known(context.Context) (_, _ []string, _ error) {
	return nil, nil, context.DeadlineExceeded
}
func (unreachable) Register(context.Context, api.CatalogRegistration) error {
	return context.DeadlineExceeded
}

func TestTTLOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Node: "n", Dir: t.TempDir(), Catalog: unreachable{}, Logger: hclog.NewNullLogger()}
		cfg.Probe = func(context.Context, *Definition) (string, string) { return api.HealthPassing, "page" }
		page := Definition{Name: "page", HTTP: "http://localhost/", Interval: Duration(time.Second), Status: api.HealthPassing}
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
		if stored := a.Checks()["page"]; stored.Status != api.HealthCritical || stored.Output != probesForbidden {
			t.Errorf("the stored check: %+v", stored)
		}
		for _, err := range []error{a.AddCheck(t.Context(), page, nil), a.AddService(t.Context(), api.NodeService{Service: "web"}, []Definition{page}, false, nil)} {
			if _, refused := errors.AsType[*Refusal](err); !refused {
				t.Errorf("a new HTTP check: %v", err)
			}
		}
		if err := a.AddCheck(t.Context(), Definition{Name: "ttl", TTL: Duration(time.Hour)}, nil); err != nil {
			t.Error(err)
		}
	})
}

func TestOutputHasNoCredentials(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/abort" {
			panic(http.ErrAbortHandler)
		}
		if user, password, _ := r.BasicAuth(); user != "SECRET-user" || password != "SECRET" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer s.Close()
	base := strings.Replace(s.URL, "//", "//SECRET-user:SECRET@", 1)
	for _, tc := range []struct{ url, status, output string }{
		{base + "/ok", api.HealthPassing, s.URL + "/ok: 200 OK"},
		{base + "/abort", api.HealthCritical, s.URL + "/abort"},
		{base + "/%zz", api.HealthCritical, "invalid"},
	} {
		status, output := probe(t.Context(), &Definition{HTTP: tc.url})
		if status != tc.status || !strings.Contains(output, tc.output) || strings.Contains(output, "SECRET") {
			t.Errorf("%s: %s: %s", tc.url, status, output)
		}
	}
}
