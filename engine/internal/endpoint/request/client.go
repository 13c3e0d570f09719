// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package request

import (
	"net/http"
	"strings"
)

// FromGoClient reports whether a request appears to come from package api, whose earlier releases expect some behaviour
// that differs from Consul's. They do not identify themselves, but unlike Consul's Go client they disable compression.
// A caller can choose the result, so it must never decide access.
func FromGoClient(r *http.Request) bool {
	return strings.HasPrefix(r.UserAgent(), "Go-http-client/") && r.Header.Get("Accept-Encoding") == ""
}
