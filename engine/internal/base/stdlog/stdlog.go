// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package stdlog restores Go's standard logger. Packages that import raft-wal import it for that side effect.
//
// raft-wal v0.4.1 links github.com/coreos/pkg/capnslog, whose init function redirects the standard logger and
// clears its flags. Settings that another package's init function made before capnslog's cannot be recovered;
// a program that configures the logger in package main is not affected.
package stdlog

import (
	"log"
	"os"
	"reflect"

	_ "github.com/hashicorp/raft-wal/fs" // initializes capnslog before this package
)

const capnslog = "github.com/coreos/pkg/capnslog"

func init() { restore(log.Default()) }

// restore resets l to Go's defaults, unless another package has configured it since capnslog did.
func restore(l *log.Logger) {
	if t := reflect.TypeOf(l.Writer()); t == nil || t.PkgPath() != capnslog {
		return
	}
	l.SetOutput(os.Stderr)
	if l.Flags() == 0 {
		l.SetFlags(log.LstdFlags)
	}
}
