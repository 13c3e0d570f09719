// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollproto

import (
	"bytes"
	"strings"
	"testing"
)

func TestLargeRequestIsRefused(t *testing.T) {
	for size, fits := range map[int]bool{maxMessage / 2: true, maxMessage: false} {
		var wire bytes.Buffer
		if err := Write(&wire, Request{Token: strings.Repeat("x", size)}); err != nil {
			t.Fatal(err)
		}
		if got, err := Read[Request](&wire); (err == nil && len(got.Token) == size) != fits {
			t.Errorf("a token of %d bytes: %v", size, err)
		}
	}
}
