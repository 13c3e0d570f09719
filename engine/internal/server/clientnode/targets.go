// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
)

// targetPolicy learns from the servers where health checks may connect.
type targetPolicy struct {
	servers http.RoundTripper
	last    atomic.Pointer[bool] // nil until a server has responded
}

// refusesLinkLocal implements localstate.Config.RefusesLinkLocal. While no server is ready, the last response applies.
func (p *targetPolicy) refusesLinkLocal(ctx context.Context) (bool, error) {
	err := p.update(ctx)
	if last := p.last.Load(); last != nil {
		return *last, nil
	}
	return false, err
}

func (p *targetPolicy) update(ctx context.Context) error {
	resp, err := jsonclient.Client{Transport: p.servers, MaxBytes: maxResponse}.Get(ctx, "http://cluster/_status/ready")
	if err != nil {
		return err
	}
	// A server without this route, or without the header, is older than the setting.
	if err := resp.Decode(nil); err != nil && resp.Status != http.StatusNotFound {
		return fmt.Errorf("no server is ready: %w", err)
	}
	p.last.Store(new(resp.Header.Get(httpapi.RefuseLinkLocalHeader) != ""))
	return nil
}
