// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package uuids

import (
	"strings"
	"testing"
	"uuid"
)

const sample = "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"

// TestDerive checks that stored IDs stay the same. The values are those of NewSHA1 in github.com/google/uuid v1.6.0.
func TestDerive(t *testing.T) {
	for _, tc := range []struct {
		namespace  uuid.UUID
		name, want string
	}{
		{URL, "holdfast:prod:10.0.0.1,10.0.0.2", "0a1c0a99-6cbd-56ba-b3b6-54c8eb10bf01"},
		{OID, "\x00\xff", "05246adb-6f90-539c-8079-a00ba939e1c2"},
		{uuid.Nil(), "", "e129f27c-5103-5c5c-844b-cdf0a15e160d"},
		{uuid.MustParse(sample), "node:a", "1fa412b6-1aa7-554c-8f00-9b5701713462"},
	} {
		if got := Derive(tc.namespace, []byte(tc.name)).String(); got != tc.want {
			t.Errorf("%q in %s: got %s, want %s", tc.name, tc.namespace, got, tc.want)
		}
	}
}

func TestParse(t *testing.T) {
	for _, text := range []string{sample, "{" + sample + "}", "urn:uuid:" + sample, strings.ReplaceAll(sample, "-", "")} {
		for _, text := range []string{text, strings.ToUpper(text)} {
			if id, err := Parse(text); err != nil || id.String() != sample || !Valid(text) {
				t.Errorf("%q: got %s, %v", text, id, err)
			}
		}
	}
	for _, text := range []string{
		"", sample[1:], sample + "\n", "g" + sample[1:], "(" + sample + ")", "{" + sample + " ", "urn:uuid:", "urn:uuix:" + sample,
		strings.ReplaceAll(sample, "-", "_"),
	} {
		if Valid(text) {
			t.Errorf("%q is accepted", text)
		}
	}
}
