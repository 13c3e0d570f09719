// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"flag"
	"fmt"
	"io"
	"strings"
	"testing"
)

// TestArguments checks the positions in which options are accepted, for a command whose second argument is a value.
func TestArguments(t *testing.T) {
	for line, want := range map[string]string{
		"k v":                "[k v]",
		"-cas k v -n 3":      "[k v] cas 3",
		"k -n 3 v -cas":      "[k v] cas 3",
		"k -cas -n=3 v":      "[k v] cas 3",
		"k -5":               "[k -5]",
		"k -5 -cas":          "[k -5] cas",
		"-n 3 k -":           "[k -] 3",
		"k -cas":             "[k -cas] ?-cas",
		"k -n 3":             "[k -n 3] ?-n",
		"k -cas -":           "[k -] cas",
		"k -- -cas":          "[k -cas]",
		"k -n 3 -- -cas":     "[k -cas] 3",
		"-- -k -cas":         "[-k -cas]",
		"k --":               "[k --]",
		"k v -nn 3":          "wrong usage: flag provided but not defined: -nn",
		"-x k v":             "wrong usage: flag provided but not defined: -x",
		"k v more -cas -n 1": "[k v more] cas 1",
	} {
		flags := flag.NewFlagSet("put", flag.ContinueOnError)
		flags.SetOutput(io.Discard)
		cas, n := flags.Bool("cas", false, ""), flags.Int("n", 0, "")
		all, doubtful, err := arguments(flags, strings.Fields(line), 2)
		got := fmt.Sprint(all)
		if *cas {
			got += " cas"
		}
		if *n != 0 {
			got += fmt.Sprint(" ", *n)
		}
		if doubtful != "" {
			got += " ?" + doubtful
		}
		if isUsage(err) {
			got = "wrong usage: " + err.Error()
		} else if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}
