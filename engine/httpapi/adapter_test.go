// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"net/http"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/usage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
)

// TestAdaptCopiesEveryField fails if adapt drops a field of Config.
func TestAdaptCopiesEveryField(t *testing.T) {
	handler := http.NotFoundHandler()
	cfg := Config{
		Backend: &noBackend{}, Logger: hclog.NewNullLogger(), Metrics: handler, Prometheus: handler, Console: handler, Relay: handler,
		Hosts: []string{}, Local: []string{}, Datacenter: "west", Datacenters: map[string]Elsewhere{}, ServersByNodeID: true, ClientNode: true,
		Reload: func(context.Context) error { return nil }, Stop: func() {}, Stopping: make(chan struct{}), Drainer: &struct{ Drainer }{},
		Autopilot: Autopilot{CleanupDeadServers: true}, Addresses: Addresses{Domain: "consul"},
		Restrictions: Restrictions{EnableDebug: true}, Times: Times{Wait: time.Second},
		Surveyor: new(clusterstatus.Surveyor), Services: new(localstate.Agent), Views: new(views.Store),
		Admission: new(admission.Controller), Cache: new(memo.Cache), Usage: new(usage.Meter),
	}
	adapted := reflect.ValueOf(adapt(cfg))
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Config]()) {
		copied := adapted.FieldByName(field.Name)
		if !copied.IsValid() || copied.IsZero() {
			t.Errorf("Config.%s does not reach the handlers, or this test does not set it", field.Name)
		}
	}
}
