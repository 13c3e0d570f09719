// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package world

import (
	"net"
	"net/http"
	"time"
)

// serve serves h until l is closed.
func serve(l net.Listener, h http.Handler) {
	s := &http.Server{Handler: h, ReadHeaderTimeout: 10 * time.Second}
	_ = s.Serve(l) // returns an error when the listener is closed
}
