// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package page

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestCommandsOfAPage(t *testing.T) {
	page := "Use ``` for code.\n1. Run:\n\n   ```console\n   $ a \\\n     b\n   output\n     more output\n   $ c\n   ```\n" +
		"```hcl\n$ d\n```\n```sh\ne\nf\n```\n"
	var got [][]string
	for _, b := range Blocks(page) {
		got = append(got, b.Commands())
	}
	if diff := cmp.Diff([][]string{{"a \\\n  b", "c"}, nil, {"e\nf"}}, got); diff != "" {
		t.Error(diff)
	}
}
