// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"strings"
	"testing"
)

func TestParseDestination(t *testing.T) {
	for text, want := range map[string]Destination{
		"file:///backup/orders":                       {Kind: File, Path: "/backup/orders"},
		"file:///backup/":                             {Kind: File, Path: "/backup"},
		"gs://bucket":                                 {Kind: GS, Bucket: "bucket"},
		"gs://bucket/a/b/":                            {Kind: GS, Bucket: "bucket", Path: "a/b/"},
		"s3://bucket/a?region=eu":                     {Kind: S3, Bucket: "bucket", Path: "a/", Region: "eu"},
		"s3://b?endpoint=https://s3.example.com:9000": {Kind: S3, Bucket: "b", Endpoint: "https://s3.example.com:9000"},
		"s3://b?endpoint=http://127.0.0.1:9000":       {Kind: S3, Bucket: "b", Endpoint: "http://127.0.0.1:9000"},
		"s3://b?endpoint=https://h&path_style=false":  {Kind: S3, Bucket: "b", Endpoint: "https://h", VirtualHosted: true},
		"s3://b?endpoint=https://h&path_style=true":   {Kind: S3, Bucket: "b", Endpoint: "https://h"},
	} {
		if got, refused := ParseDestination(text); refused != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, refused)
		}
	}
}

func TestBackupRefusals(t *testing.T) {
	if refused := (Backup{Destination: "file:///b"}).WithDefaults().Validate(); refused != nil {
		t.Errorf("the defaults are refused: %v", refused)
	}
	for _, tc := range []struct {
		field, value string
		edit         func(*Backup)
	}{
		{"backup.destination", "", func(b *Backup) { b.Destination = "" }},
		{"backup.destination", "/b", func(b *Backup) { b.Destination = "/b" }},
		{"backup.destination", "file://b", func(b *Backup) { b.Destination = "file://b" }},
		{"backup.destination", "file:///a/../b", func(b *Backup) { b.Destination = "file:///a/../b" }},
		{"backup.destination", "s3:///b", func(b *Backup) { b.Destination = "s3:///b" }},
		{"backup.destination", "s3://b", func(b *Backup) { b.Destination = "s3://id:secret@b" }},
		{"backup.destination", "…", func(b *Backup) { b.Destination = "s3://id:secret%@b" }},
		{"backup.destination", "s3://b", func(b *Backup) { b.Destination = "s3://b?k=secret" }},
		{"backup.destination", "gs://b", func(b *Backup) { b.Destination = "gs://b?region=secret" }},
		{"backup.destination", "s3://b", func(b *Backup) { b.Destination = "s3://b?endpoint=http://10.0.0.1" }},
		{"backup.destination", "s3://b", func(b *Backup) { b.Destination = "s3://b?endpoint=https://u:secret@h" }},
		{"backup.destination", "s3://b", func(b *Backup) { b.Destination = "s3://b?endpoint=https://h&path_style=secret" }},
		{"backup.destination", "s3://b", func(b *Backup) { b.Destination = "s3://b?endpoint=http://localhost&path_style=false" }},
		{"backup.destination", "s3://b", func(b *Backup) { b.Destination = "s3://b?path_style=true" }},
		{"backup.interval", "60", func(b *Backup) { b.Interval = "60" }},
		{"backup.interval", "1s", func(b *Backup) { b.Interval = "1s" }},
		{"backup.retain_count", "-1", func(b *Backup) { b.RetainCount = -1 }},
		{"backup.retain_age", "30d", func(b *Backup) { b.RetainAge = "30d" }},
		{"backup.credentials_file", "key.json", func(b *Backup) { b.CredentialsFile = "key.json" }},
	} {
		b := Backup{Destination: "file:///b"}.WithDefaults()
		tc.edit(&b)
		if refused := b.Validate(); refused == nil || refused.Field != tc.field || refused.Value != tc.value || strings.Contains(refused.Error(), "secret") {
			t.Errorf("got %v, want an error for %s = %q", refused, tc.field, tc.value)
		}
	}
}
