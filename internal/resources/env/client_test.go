// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// TestRefused checks that a deletion that a healthy cluster refuses is distinguished from one that an unavailable
// cluster cannot serve.
func TestRefused(t *testing.T) {
	for cause, want := range map[error]bool{
		&api.Error{Status: http.StatusUnauthorized}:        true,
		&api.Error{Status: http.StatusForbidden}:           true,
		&api.Error{Status: http.StatusTooManyRequests}:     true,
		&api.Error{Status: http.StatusInternalServerError}: false,
		&api.Error{Status: http.StatusServiceUnavailable}:  false,
		context.DeadlineExceeded:                           false,
	} {
		if got := Refused(fmt.Errorf("delete: %w", cause)); got != want {
			t.Errorf("%v: got %t", cause, got)
		}
	}
}
