// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestBrowserScreenshot shows the overview of a cluster that keeps committing while the leader's data disk hangs. With
// -update, it rewrites screenshot.png, the picture in the project's README.
func TestBrowserScreenshot(t *testing.T) {
	ctx, backups := browser(t), t.TempDir()
	c := cluster.New(t, cluster.Options{Name: "orders", Dir: pictureDir(t), Side: true, Configure: func(cfg *node.Config) {
		cfg.Version = build.Version("")
		cfg.Timing = node.Timing{HandOverAfter: time.Hour} // a browser keeps the machine busy
		cfg.Backup = options.Backup{Destination: "file://" + backups, Interval: options.DefaultBackupInterval, RetainCount: options.DefaultRetainCount}
	}})
	leader := c.Leader("default")
	threshold := "1s" // a busy disk must not count as hanging
	if _, err := c.Node(leader).Apply(t.Context(), "default", kv.Command{Op: kv.OpSettings,
		Settings: map[string]*string{settings.UnhealthyOpThreshold: &threshold}}); err != nil {
		t.Fatal(err)
	}
	for i := range 200 {
		c.Put(leader, fmt.Sprintf("config/service-%d/settings", i), strings.Repeat("timeout = 30s\n", 500))
	}
	url := "http://" + c.Node(leader).HTTPAddr()
	p := open(t, ctx, url+"/ui", 1100, 900, "light")
	p.shows("can lose 1 voter")

	c.Data(leader).Freeze()
	defer c.Thaw()
	c.Put(leader, "jobs/scheduler/leader", "web-1")
	p.shows("on the side disk")
	p.shows("reported that the log of") // in the list of recent events
	p.check(url)
	if !*update {
		p.keep("overview-stall")
	} else if err := os.WriteFile("screenshot.png", run(p, chromedp.CaptureScreenshot()), 0o644); err != nil {
		t.Fatal(err)
	}

	c.Data(leader).Thaw()
	p.shows("Node " + leader + " writes to its data disk again.")
	p.press("Timeline")
	p.shows("The newest event is first.")
	p.shows("Node " + leader + " writes to its data disk again.")
	p.keep("timeline-outcome")
}

// pictureDir returns the directory of the cluster. The picture shows its path, so with -update it has a short, fixed name.
func pictureDir(t *testing.T) string {
	t.Helper()
	if !*update {
		return t.TempDir()
	}
	dir := filepath.Join(os.TempDir(), "orders")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
