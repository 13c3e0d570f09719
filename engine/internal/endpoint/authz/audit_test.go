// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"strings"
	"testing"
)

const testSecret = "6f1b0c52-0000-4000-8000-0000000000b2"

type oneToken struct{ TokenVerifier }

func (oneToken) Accessor(secret string) string {
	return map[string]string{testSecret: "accessor"}[secret]
}

func TestAuditHidesSecrets(t *testing.T) {
	const other = "6f1b0c52-0000-4000-8000-0000000000b1"
	long := strings.Repeat("x", auditValueBytes-30)
	a := audit{tokens: oneToken{}}
	for text, want := range map[string]string{
		"/v1/acl/token/" + testSecret + "/clone": "/v1/acl/token/<hidden>/clone",
		strings.ToUpper(testSecret):              "<hidden>",
		long + testSecret:                        long + "<hidden>... (518 bytes)",
		other:                                    other,
	} {
		if got := a.loggable(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
