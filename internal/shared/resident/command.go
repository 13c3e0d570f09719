// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resident

import (
	"bytes"
	"debug/elf"
	"io"
	"os"
	"os/exec"
	"path/filepath"
)

// maxInterpreters is the kernel's limit on nested interpreters, plus one for the dynamic linker.
const maxInterpreters = 6

// Prefetch reads what the kernel will read to start cmd. Call it immediately before cmd.Start or cmd.Run.
//
// Go starts a command with vfork(2), and cannot preempt the calling goroutine until the kernel has read the headers of the
// command and of its interpreters. If these are on a stalled disk, the next garbage collection stops the whole process.
// Prefetch blocks in ordinary system calls instead, which affects only its caller. It leaves errors to cmd.Start.
func Prefetch(cmd *exec.Cmd) {
	if cmd.Dir != "" {
		_, _ = os.Stat(cmd.Dir)
	}
	for path, i := cmd.Path, 0; path != "" && i <= maxInterpreters; i++ {
		if !filepath.IsAbs(path) {
			path = filepath.Join(cmd.Dir, path)
		}
		path = interpreterOf(path)
	}
}

// interpreterOf reads the headers of a script or an ELF program, and returns the program that runs it, if any.
func interpreterOf(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	head := make([]byte, 256) // as much as the kernel reads
	n, _ := f.Read(head)
	if line, script := bytes.CutPrefix(head[:n], []byte("#!")); script {
		for word := range bytes.FieldsSeq(line) {
			return string(word)
		}
		return ""
	}
	program, err := elf.NewFile(f)
	if err != nil {
		return ""
	}
	for _, segment := range program.Progs {
		if segment.Type == elf.PT_INTERP {
			name, _ := io.ReadAll(io.LimitReader(segment.Open(), 4096))
			return string(bytes.TrimRight(name, "\x00"))
		}
	}
	return ""
}
