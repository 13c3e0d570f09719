// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api_test

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

type notReady struct{ wiring.Server }

func (notReady) Apply(context.Context, string, kv.Command) (kv.Result, error) {
	return kv.Result{}, contract.ErrNotReady
}

func TestClientSkipsNodeThatIsNotReady(t *testing.T) {
	starting := node(t, notReady{endpointtest.NewMemory()})
	must(t, client(t, starting, node(t, endpointtest.NewMemory())).Put(t.Context(), "k", []byte("v"), api.Write{}))
	err := client(t, starting).Put(t.Context(), "k", []byte("v"), api.Write{})
	if e, ok := errors.AsType[*api.Error](err); !ok || e.Status != http.StatusServiceUnavailable {
		t.Errorf("without a ready node: %v", err)
	}
}
