// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"strings"
	"testing"
)

func TestCheckRenumbering(t *testing.T) {
	listing := func(entries string) *Config {
		c, err := (&File{DataDir: "/data", BindAddr: "127.0.0.1", RetryJoin: strings.Fields(entries)}).Config()
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	for next, refused := range map[string]bool{
		"127.0.0.1 127.0.0.3 127.0.0.4":          false,
		"127.0.0.1 127.0.0.3 127.0.0.2":          true,
		"127.0.0.1 127.0.0.4":                    false,
		"n1=127.0.0.1 n2=127.0.0.3 n3=127.0.0.2": false,
	} {
		err := listing("127.0.0.1 127.0.0.3").CheckRenumbering(listing(next))
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), `"n2=127.0.0.3:8300"`) {
			t.Errorf("%s: %v", next, err)
		}
	}
}
