// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
)

func TestAllowedErrorsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/http-api.md")
	if err != nil {
		t.Fatal(err)
	}
	named := []allowedError{permissionDenied, tokenNotFound, notFound, notMember, snapshotBusy, partialRestore, notPersisted}
	for _, a := range slices.Concat(allowedErrors, nodeUnhealthy, restoreDisplaced, named) {
		if !regexp.MustCompile(fmt.Sprintf(`(?m)^\| %d [^|]*%s`, a.status, regexp.QuoteMeta(a.text))).Match(page) {
			t.Errorf("the table of errors has no row for %d %q", a.status, a.text)
		}
	}
}
