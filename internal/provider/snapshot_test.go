// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// TestAccSnapshot checks that a snapshot is saved before the cluster changes, and only when its triggers change. The
// first apply has nothing to save. It is encrypted like the cluster's backups.
func TestAccSnapshot(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	dir, key := t.TempDir(), newBackupKey(t)
	cfg := func(trigger, level string) string {
		return fmt.Sprintf(`
resource "holdfast_snapshot" "before" {
  location = "local:%s"
  file     = "%s/saved/%s.snap"
  triggers = { why = %q }
  allow_new_cluster = true
}
`, s.dir, dir, trigger, trigger) + s.withNodes("nodes = { a = {} }", fmt.Sprintf(`log = { level = %q }
  backup = { destination = "file://%s", recipients = [%q] }
  depends_on = [holdfast_snapshot.before]`, level, dir, key.recipient))
	}
	mistyped := func(config string) string {
		return strings.Replace(config, "local:"+s.dir, "local:"+filepath.Join(dir, "typo"), 1)
	}
	const snapshot = "holdfast_snapshot.before"
	holdsIn := func(file string, keys int64) error {
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }() // it was only read
		if _, err := backupcrypt.DecryptFile(f, backupcrypt.Identity("")); err == nil {
			return errors.New("it is not encrypted")
		}
		plain, err := backupcrypt.Decrypt(f, backupcrypt.Identity(key.identity))
		if err != nil {
			return err
		}
		info, err := api.CheckSnapshot(plain)
		if err == nil && info.Keys != keys {
			err = fmt.Errorf("it has %d keys, not %d", info.Keys, keys)
		}
		return err
	}
	holds := func(name string, keys int64) resource.TestCheckFunc {
		return func(*terraform.State) error { return holdsIn(filepath.Join(dir, "saved", name+".snap"), keys) }
	}
	elsewhere := t.TempDir()
	withFile := func(attribute string) string {
		return regexp.MustCompile(`file +=.*`).ReplaceAllLiteralString(cfg("second", "info"), attribute)
	}
	holdsBackup := func(destination string) resource.TestCheckFunc {
		return resource.ComposeAggregateTestCheckFunc(resource.TestCheckResourceAttr(snapshot, "keys", "9"),
			resource.TestCheckResourceAttrWith(snapshot, "backup_name", func(name string) error { return holdsIn(filepath.Join(destination, name), 9) }))
	}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		CheckDestroy:             func(*terraform.State) error { return holds("second", 5)(nil) }, // it outlives the cluster
		Steps: []resource.TestStep{{
			Config:      strings.Replace(cfg("first", "info"), dir+"/saved", "s3://bucket", 1),
			ExpectError: regexp.MustCompile("Invalid destination"),
		}, {
			Config:      strings.Replace(cfg("first", "info"), "allow_new_cluster = true", "", 1),
			ExpectError: regexp.MustCompile("the cluster does not exist"),
		}, {
			Config: cfg("first", "info"),
			Check:  resource.TestCheckNoResourceAttr(snapshot, "snapshot_id"),
		}, {
			Config:      mistyped(cfg("second", "debug")),
			ExpectError: regexp.MustCompile("the cluster does not exist"),
		}, {
			PreConfig: func() { s.write(5) },
			Config:    cfg("second", "debug"),
			Check: resource.ComposeAggregateTestCheckFunc(holds("second", 5), resource.TestCheckResourceAttrSet(snapshot, "snapshot_id"),
				resource.TestCheckResourceAttr(snapshot, "keys", "5")),
		}, {
			PreConfig:        func() { s.write(9) },
			Config:           cfg("second", "info"),
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(snapshot, plancheck.ResourceActionNoop)),
			Check:            holds("second", 5),
		}, {
			Config: withFile(""),
			Check:  holdsBackup(dir),
		}, {
			Config: withFile(fmt.Sprintf("file = %q", "file://"+elsewhere)),
			Check:  holdsBackup(elsewhere),
		}},
	})
}
