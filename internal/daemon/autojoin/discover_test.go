// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"slices"
	"strings"
	"testing"
)

func TestAddresses(t *testing.T) {
	got, err := NewFinder([]string{"10.0.0.1", "10.0.0.2:9300", "b=10.0.0.3:8300", "fd00::1", "[fd00::2]:9300"}, 8300).Addresses(t.Context())
	want := []string{"10.0.0.1:8300", "10.0.0.2:9300", "10.0.0.3:8300", "[fd00::1]:8300", "[fd00::2]:9300"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%v %v", got, err)
	}
	if got, err := NewFinder([]string{"localhost", "not..valid"}, 8300).Addresses(t.Context()); err == nil || !slices.Contains(got, "127.0.0.1:8300") {
		t.Errorf("one valid and one invalid name: got %v, %v; want localhost's address and an error", got, err)
	}
}

func TestErrorsOmitValues(t *testing.T) {
	for _, entry := range []string{"provder=aws secret_access_key=SECRET", "provider=aws,secret_access_key=SECRET", "api_token=SECRET..x", "SECRET=="} {
		if got, err := NewFinder([]string{entry}, 8300).Addresses(t.Context()); err == nil || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v, %v", entry, got, err)
		}
	}
}
