// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"encoding/base64"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost/sshdtest"
)

// TestUnreadableDiskIsNoLoss runs the script of a reinstalled machine with stand-ins for blkid and the mount.
func TestUnreadableDiskIsNoLoss(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("requires Linux")
	}
	const oneDisk = `case "$*" in *TYPE*) echo ext4 ;; *hf-data1*) echo /dev/sdb ;; *) echo '/dev/sdb: LABEL="hf-data1"' ;; esac`
	prints := func(text string) string { return "echo " + base64.StdEncoding.EncodeToString([]byte(text)) }
	for name, tc := range map[string]struct {
		blkid, mount string
		err          error
	}{
		"no disk":                {blkid: "exit 2"},
		"another cluster's disk": {blkid: oneDisk, mount: prints(`{"identity":{"cluster_id":"id-2","node":"a"}}`)},
		"another node's disk":    {blkid: oneDisk, mount: prints(`{"identity":{"cluster_id":"id-1","node":"b"}}`), err: errMayHaveData},
		"the mount fails":        {blkid: oneDisk, mount: "exit 32", err: errMayHaveData},
		"an empty identity":      {blkid: oneDisk, mount: "true", err: errMayHaveData},
		"a corrupt identity":     {blkid: oneDisk, mount: prints(`{"iden`), err: errMayHaveData},
		"blkid fails":            {blkid: "exit 127", err: errMayHaveData},
		"the second store":       {blkid: `case "$*" in *hf-data1*) exit 2 ;; *) echo '/dev/sdc: LABEL="hf-data2"' ;; esac`, err: errMayHaveData},
	} {
		dir := t.TempDir()
		cmd := exec.CommandContext(t.Context(), "sh", "-c", lookScript)
		cmd.Env = []string{"PATH=" + sshdtest.Stubs(t, map[string]string{"blkid": tc.blkid, "unshare": tc.mount}) + ":" + os.Getenv("PATH"),
			"DIR=" + dir, "BINARY=" + dir + "/binary", "UNIT=" + dir + "/unit", "EXPECTED=" + one.ID}
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		f, err := parseLook("m", out)
		if err != nil {
			t.Fatal(err)
		}
		f.disk = f.own(one.ID, "a")
		if loss, err := (answers{"a": {inspection: f}}).provenLoss(one.ID); !errors.Is(err, tc.err) || (loss != nil) != (tc.err == nil) {
			t.Errorf("%s: got %v, %v; want %v", name, loss, err, tc.err)
		}
	}
}
