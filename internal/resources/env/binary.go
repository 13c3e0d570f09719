// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ErrNoBinary is the cause of FindBinary's error if no binary is configured or installed.
var ErrNoBinary = errors.New("no holdfast binary was found")

// FindBinary returns the absolute path of the holdfast binary. It tries, in order: the resource's setting, the
// provider's setting, $HOLDFAST_BINARY, the directory of the provider's executable (the release archive includes the
// binary), and PATH. It returns ErrUnknown if it needs the provider's setting and that value is not known yet.
func (e *Env) FindBinary(resource string) (string, error) {
	if resource == "" && e.BinaryUnknown {
		return "", fmt.Errorf("%w: binary", ErrUnknown)
	}
	for _, c := range []struct{ path, from string }{
		{resource, "the resource's binary"},
		{e.Binary, "the provider's binary"},
		{os.Getenv("HOLDFAST_BINARY"), "HOLDFAST_BINARY"},
	} {
		if c.path == "" {
			continue
		}
		abs, err := executable(c.path)
		if err != nil {
			return "", &problem.Error{What: "The holdfast binary is not usable", Why: fmt.Sprintf("%s is %q: %v", c.from, c.path, err),
				Next: "Specify its path, or omit it if the provider was installed from its release archive, which includes the binary. " + build.InstallHint("")}
		}
		return abs, nil
	}
	if self, err := os.Executable(); err == nil {
		if abs, err := executable(filepath.Join(filepath.Dir(self), "holdfast")); err == nil {
			return abs, nil
		}
	}
	if found, err := exec.LookPath("holdfast"); err == nil {
		return filepath.Abs(found)
	}
	return "", &problem.Error{What: "The holdfast binary was not found", Why: "neither the resource nor the provider specifies it, HOLDFAST_BINARY is not set, and it is neither next to the provider nor on PATH",
		Err:  ErrNoBinary,
		Next: build.InstallHint("") + " Then set `binary` in the provider's configuration to its path."}
}

func executable(path string) (string, error) {
	fi, err := os.Stat(path)
	switch {
	case err != nil:
		return "", err
	case fi.IsDir():
		return "", errors.New("it is a directory")
	case fi.Mode()&0o111 == 0 && runtime.GOOS != "windows": // Windows has no execute bits
		return "", errors.New("it is not executable")
	}
	return filepath.Abs(path)
}
