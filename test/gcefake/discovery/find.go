// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package discovery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

// The module that contains the document, and the document's path in it.
const (
	module = "google.golang.org/api"
	path   = "compute/v1/compute-api.json"
)

// Load reads the document from the version of google.golang.org/api that the working directory's main module requires.
// It locates the module with the go command, which may download it.
func Load(ctx context.Context) (*Document, error) {
	cmd := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", module)
	out, err := cmd.Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
		}
		return nil, fmt.Errorf("looking for the module %s: %w", module, err)
	}
	dir := string(bytes.TrimSpace(out))
	if dir == "" {
		return nil, fmt.Errorf("the module %s is not in the module cache: run go mod download", module)
	}
	data, err := os.ReadFile(filepath.Join(dir, filepath.FromSlash(path)))
	if err != nil {
		return nil, err
	}
	return Parse(data)
}

// Shared calls Load once per process and caches the result, because parsing the 6 MB of JSON takes about 100 ms.
var Shared = sync.OnceValues(func() (*Document, error) { return Load(context.Background()) })
