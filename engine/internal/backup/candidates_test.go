// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backup_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
)

func TestCandidates(t *testing.T) {
	t.Parallel()
	const (
		older     = "a-6f2d1c9e-91b04c7a-20261222T100000Z.snap"
		newer     = "a-6f2d1c9e-91b04c7a-20261222T110000Z.snap"
		recovered = "a-6f2d1c9e-91b04c7a-r5e8d2f10-20261222T113000Z.snap"
		future    = "a-6f2d1c9e-91b04c7a-20301222T110000Z.snap"
	)
	for name, tc := range map[string]struct {
		names, want []string
		err         error
	}{
		"newest first":      {[]string{older, recovered, "notes.txt", "manual.snap", newer}, []string{recovered, newer, older}, nil},
		"wrong clock":       {[]string{future, older}, []string{older, future}, nil},
		"no backups":        {[]string{"manual.snap"}, nil, backup.ErrNoArchive},
		"another name":      {[]string{older, "b-6f2d1c9e-91b04c7a-20261222T110000Z.snap"}, nil, backup.ErrSeveralClusters},
		"another ID":        {[]string{older, "a-00000000-91b04c7a-20261222T110000Z.snap"}, nil, backup.ErrSeveralClusters},
		"another bootstrap": {[]string{older, "a-6f2d1c9e-00000000-20261222T110000Z.snap"}, nil, backup.ErrSeveralClusters},
	} {
		got, err := backup.Candidates(tc.names, time.Date(2026, 12, 22, 12, 0, 0, 0, time.UTC))
		if !slices.Equal(got, tc.want) || !errors.Is(err, tc.err) {
			t.Errorf("%s: got %v, %v; want %v, %v", name, got, err, tc.want, tc.err)
		}
	}
}
