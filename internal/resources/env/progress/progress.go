// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package progress reports the steps of an apply as they happen. Terraform shows no details about a resource until its
// operation finishes, so each step is written to the provider's log. If HOLDFAST_PROGRESS names a file, each step is
// also appended to it as one line.
package progress

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/terraform-plugin-log/tflog"
)

// Log records steps. The zero value writes only to the provider's log. It is safe for concurrent use.
type Log struct {
	// Path is the file that steps are appended to. If it is empty, no file is written.
	Path string

	mu     sync.Mutex // serializes writes
	failed bool       // a write error has been logged
}

// Step records the start or completion of a step. A failure to write the file never fails an apply.
func (l *Log) Step(ctx context.Context, cluster, format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	tflog.Info(ctx, line, map[string]any{"cluster": cluster})
	if l.Path == "" {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := appendLine(l.Path, fmt.Sprintf("%s %s: %s\n", time.Now().Format("15:04:05.000"), cluster, line)); err != nil && !l.failed {
		l.failed = true
		tflog.Warn(ctx, "HOLDFAST_PROGRESS cannot be written", map[string]any{"error": err.Error()})
	}
}

func appendLine(path, line string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(line)
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}
