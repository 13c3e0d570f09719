// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

// A repeatable write whose connection breaks on every node may have been applied.
func TestRepeatableWriteHasUnknownOutcome(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer s.Close()
	c, err := New(Config{Addresses: []string{s.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.ForceLeave(t.Context(), "a", false); !errors.Is(err, ErrOutcomeUnknown) || errors.Is(err, ErrNotReached) {
		t.Errorf("got %v, want an unknown outcome", err)
	}
}
