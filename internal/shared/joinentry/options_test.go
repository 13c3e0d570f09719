// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package joinentry

import (
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// Any value survives quoting, with any spacing, and a value that is not public is never shown.
func TestOptions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		value := rapid.String().Draw(t, "value")
		equals := rapid.SampledFrom([]string{"=", " =", "= ", " = "}).Draw(t, "equals")
		private := rapid.SampledFrom([]string{"secret_access_key", "session_token", "secret_acess_key"}).Draw(t, "private")
		entry := "provider=aws  tag_key" + equals + "a\t" + private + equals + strconv.Quote(value+"SECRET") + ` "tag_value"` + equals + strconv.Quote(value)
		cloud, err := parseCloud(entry)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := cloud.selector.AWS.Tag, (Tag{"a", value}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		shown := WithoutSecrets(entry) + Redact(entry) + strings.Join(Warnings(entry), "")
		if strings.Contains(shown, "SECRET") {
			t.Error(shown)
		}
	})
}

func TestWarnings(t *testing.T) {
	for entry, want := range map[string]string{
		"10.0.0.1":                                        "",
		"provider=aws tag_key=a tag_value=b":              "",
		"provider=gce tag_value=a zone=b":                 "option 3 is unknown and ignored; provider=gce has label_key,",
		"provider=aws tag_key=a tag_value=b addr_type=v6": "addr_type is none of private_v4,",
	} {
		got := strings.Join(Warnings(entry), "\n")
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", entry, got, want)
		}
	}
}

func FuzzEntry(f *testing.F) {
	f.Add(`provider=aws tag_key = a tag_value="b \"c\"" secret_access_key=x=`)
	f.Add("a=[fd00::2]:8300")
	f.Fuzz(func(t *testing.T, entry string) {
		if Check(entry) != nil {
			return
		}
		shown := WithoutSecrets(entry)
		if IsCloud(shown) && Check(shown) != nil {
			t.Errorf("%q is shown as %q, which is invalid", entry, shown)
		}
	})
}
