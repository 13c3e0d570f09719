// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/iam"
)

func TestEveryActionNeedsAPermission(t *testing.T) {
	for do, calls := range callsOf {
		if len(iam.Of(calls...)) == 0 {
			t.Errorf("%s needs no permission", do)
		}
	}
}
