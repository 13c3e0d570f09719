// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

func TestClientAddress(t *testing.T) {
	const none = "invalid IP"
	for _, tc := range []struct {
		sender, forwardedFor string
		relayed              bool
		want                 string
	}{
		{"192.0.2.1:80", "", false, "192.0.2.1"},
		{"[::ffff:192.0.2.1]:80", "", false, "192.0.2.1"},
		{"192.0.2.1:80", " fd00::7 , 192.0.2.8", false, "fd00::7"},
		{"192.0.2.1:80", "unknown, 192.0.2.8", false, "192.0.2.1"},
		{"@", "", false, none},
		{"192.0.2.1:80", "192.0.2.7", true, "192.0.2.7"},
		{"192.0.2.1:80", "", true, none}, // a client node's own request
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr = tc.sender
		r.Header.Set("X-Forwarded-For", tc.forwardedFor)
		if tc.relayed {
			r = request.From(r, &request.Origin{Node: "client"})
		}
		if got := clientAddress(r).String(); got != tc.want {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}
