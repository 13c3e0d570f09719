// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package image

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// logPath returns the file that a build is logged to. By default it is in Terraform's data directory, which version control
// ignores.
func (m *model) logPath() string {
	if path := m.LogFile.ValueString(); path != "" {
		return path
	}
	project := strings.ReplaceAll(m.Project.ValueString(), ":", "-") // Windows allows no colon
	return filepath.Join(cmp.Or(os.Getenv("TF_DATA_DIR"), ".terraform"), "holdfast", project, m.Name.ValueString()+".log")
}

// buildLog writes the progress and the output of a build to a file. It stops at the first error, which close returns. It is safe
// for concurrent use.
type buildLog struct {
	mu   sync.Mutex // guards all fields
	file *os.File
	err  error
}

func openLog(path string) *buildLog {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return &buildLog{err: err}
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	return &buildLog{file: file, err: err}
}

func (l *buildLog) add(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		_, l.err = fmt.Fprintln(l.file, time.Now().Format(time.RFC3339), line)
	}
}

func (l *buildLog) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return l.err
	}
	return cmp.Or(l.err, l.file.Close())
}
