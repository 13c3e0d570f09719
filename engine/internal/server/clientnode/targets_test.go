// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"net/http"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
)

// readyResponse is a server's response to /_status/ready. Without a status, no server is reachable.
type readyResponse struct {
	status  int
	refuses bool
}

// RoundTrip implements http.RoundTripper.
func (r readyResponse) RoundTrip(*http.Request) (*http.Response, error) {
	if r.status == 0 {
		return nil, http.ErrServerClosed
	}
	resp := &http.Response{StatusCode: r.status, Header: http.Header{}, Body: http.NoBody}
	if r.refuses {
		resp.Header.Set(operatorhttp.RefuseLinkLocalHeader, "true")
	}
	return resp, nil
}

func TestTargetPolicyFollowsReadyServers(t *testing.T) {
	var p targetPolicy
	for _, step := range []struct {
		when           string
		response       readyResponse
		known, refuses bool
	}{
		{"no server has responded", readyResponse{}, false, false},
		{"no server was ready", readyResponse{status: http.StatusServiceUnavailable}, false, false},
		{"the cluster refuses", readyResponse{http.StatusOK, true}, true, true},
		{"the server is catching up", readyResponse{status: http.StatusServiceUnavailable}, true, true},
		{"the cluster allows", readyResponse{status: http.StatusOK}, true, false},
		{"all servers are down", readyResponse{}, true, false},
	} {
		p.servers = step.response
		if refuses, err := p.refusesLinkLocal(t.Context()); refuses != step.refuses || (err == nil) != step.known {
			t.Errorf("%s: %v, %v", step.when, refuses, err)
		}
	}
}
