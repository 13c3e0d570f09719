// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"os/exec"
	"strings"
	"testing"
)

// A missing tool is reported once, before the first step, with the package that provides it.
func TestMissingTools(t *testing.T) {
	lacksXFS := func(name string) (string, error) {
		if name == "mkfs.xfs" {
			return "", exec.ErrNotFound
		}
		return "/sbin/" + name, nil
	}
	steps := []Step{{Do: MakeFS, Field: "side", FSType: Ext4}, {Do: MakeFS, Field: "stores.0", FSType: XFS}, {Do: MakeFS, Field: "stores.1", FSType: XFS}}
	all := Refusals(tools(steps, lacksXFS))
	if len(all) != 1 || all[0].Field != "stores.0.fstype" || !strings.Contains(all[0].Next, "xfsprogs") {
		t.Errorf("refused: %v", all)
	}
	if err := tools(append(steps[:1], Step{Do: MountFS, FSType: XFS}), lacksXFS); err != nil {
		t.Errorf("a disk that has its file system: %v", err)
	}
}
