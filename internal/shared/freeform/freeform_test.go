// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package freeform

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

func TestURL(t *testing.T) {
	for text, want := range map[string]string{
		"/backups/a@b#1.snap":             "/backups/a@b#1.snap",
		"s3://key:s3/cret@bucket/a.snap":  "s3://bucket/a.snap",
		"https://host/a?signature=s3cret": "https://host/a",
		"s3://key:s3?cret@bucket":         agentapi.Hidden,
	} {
		if got := URL(text); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
