// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"errors"
	"testing"
)

func TestChangesChecker(t *testing.T) {
	list := keyState{op: acked(10), version: version{5, "a=1"}, list: true}
	for name, tc := range map[string]struct {
		copied keyState
		want   error
	}{
		"equal":                       {keyState{op: acked(11), version: version{5, "a=1"}, since: 4}, nil},
		"position ahead of the list":  {keyState{op: acked(9), version: version{4096, "a=1"}, since: 5}, nil},
		"stale":                       {keyState{op: acked(11), version: version{4, ""}, since: 4, stale: true}, nil},
		"concurrent":                  {keyState{op: acked(10), version: version{4, ""}, since: 4}, nil},
		"missed deletion":             {keyState{op: acked(11), version: version{5, "a=1 b=1"}, since: 4, stale: true}, errCopyDiffers},
		"outdated":                    {keyState{op: acked(11), version: version{4, ""}, since: 4}, errOutdated},
		"lagging server moves a copy": {keyState{op: acked(11), version: version{3, ""}, since: 4, stale: true}, errPositionDecreased},
	} {
		if err := checkKeyStates([]keyState{list, tc.copied}); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}
