// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keys

import (
	"flag"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

const kvHelp = `Read and write keys of a cluster, as consul kv does.

  $ holdfast kv put config/greeting hello
  $ holdfast kv get config/greeting
  $ holdfast kv export config/ > config.json
  $ holdfast kv delete config/greeting
  $ holdfast kv import @config.json
  $ holdfast kv history config/greeting`

// leadingSlashNote returns a note that a leading slash is part of the key, which users often overlook. It returns "" if the note
// does not apply.
func leadingSlashNote(key string) string {
	without := strings.TrimLeft(key, "/")
	if without == key || without == "" {
		return ""
	}
	return fmt.Sprintf("Note: %q and %q are different keys.", key, without)
}

// cas holds the flags of a check-and-set.
type cas struct {
	on    bool
	index uint64
}

func (c *cas) defineCAS(flags *flag.FlagSet) {
	flags.BoolVar(&c.on, "cas", false, "check-and-set: proceed only if the key's ModifyIndex equals -modify-index")
	flags.Uint64Var(&c.index, "modify-index", 0, "the `index` for -cas; 0 means that the key must not exist")
}

func (c *cas) check() error {
	if !c.on && c.index != 0 {
		return command.Usage("-modify-index requires -cas")
	}
	return nil
}
