// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// A tolerated stall is reported for as long as it lasts, also across a reload, and the buffered lines are written afterwards.
func TestToleratedStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const config = "file-defaults: {dir: /d}\nsinks: {file-groups: {default: {}}}"
		disk := vfstest.NewStall(vfstest.NewMem("/d"))
		b := open(t, disk, 20*time.Second, config)
		defer b.close()
		defer disk.Release()
		b.logs.opts.Tolerate = func() bool { return true }
		expect := func(after time.Duration, problems int) {
			t.Helper()
			time.Sleep(after)
			if got := b.logs.Problems(); len(got) != problems || problems > 0 && !strings.Contains(got[0].What, "/d/holdfast.log") {
				t.Errorf("problems: %v, want %d", got, problems)
			}
		}
		expect(time.Minute, 0)
		disk.Hang(vfstest.Match{Kind: vfstest.Write, Name: "holdfast.log"}, vfstest.Before)
		b.log.Info("during the stall")
		expect(reportAfter/2, 0)
		expect(time.Hour, 1)
		b.logs.Reload(b.parse(config))
		expect(time.Minute, 1)
		disk.Release()
		expect(time.Second, 0)
		if len(b.fatal) > 0 || !strings.Contains(b.stderr.String(), "is stalled: continuing") {
			t.Errorf("%d exits, and standard error has: %s", len(b.fatal), b.stderr.String())
		}
		if got := content(t, disk, "/d/holdfast.log"); !strings.Contains(got, "during the stall") {
			t.Errorf("the file has: %s", got)
		}
	})
}
