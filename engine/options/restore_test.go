// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options_test

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

var restoreSources = map[string]options.RestoreSource{
	"gs://b/orders":                   {Destination: "gs://b/orders", Kind: "gs"},
	"gs://b/orders-1.snap":            {Destination: "gs://b/", Kind: "gs", Prefix: "orders-1.snap"},
	"s3://b/p/orders-6f-*?region=r":   {Destination: "s3://b/p/?region=r", Kind: "s3", Prefix: "orders-6f-"},
	"file:///backup/my%20dir/x.snap":  {Destination: "file:///backup/my%20dir/", Kind: "file", Prefix: "x.snap"},
	"file://backup":                   {},
	"https://example.com/orders.snap": {},
	"s3://key:secret@b/orders.snap":   {},
}

func TestParseRestoreSource(t *testing.T) {
	t.Parallel()
	for text, want := range restoreSources {
		if got, refused := options.ParseRestoreSource(text); got != want || (refused == nil) != (want.Kind != "") {
			t.Errorf("%s: got %+v, %v; want %+v", text, got, refused, want)
		}
	}
}

func FuzzParseRestoreSource(f *testing.F) {
	for text := range restoreSources {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		src, refused := options.ParseRestoreSource(text)
		if refused != nil {
			return
		}
		if d, refused := options.ParseDestination(src.Destination); refused != nil || d.Kind != src.Kind || strings.Contains(src.Prefix, "/") {
			t.Errorf("%q: %+v, %v", text, src, refused)
		}
	})
}
