// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package image

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/podman"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/sandbox"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	archiveVariable = "HOLDFAST_IMAGE_ARCHIVE"
	image           = "holdfast:tested"
	variant         = "holdfast:tested-consul"
	deadline        = 3 * time.Minute
)

func TestMain(m *testing.M) {
	if os.Getenv(archiveVariable) == "" || os.Geteuid() != 0 {
		os.Exit(m.Run())
	}
	code := sandbox.Run(m)
	if !sandbox.Inside() { // all containers have exited
		podman.RemoveGroups()
	}
	os.Exit(code)
}

var load = sync.OnceValue(func() error {
	if err := podman.Prepare(); err != nil {
		return err
	}
	archive := os.Getenv(archiveVariable)
	if err := loadAs(image, archive); err != nil {
		return err
	}
	return loadAs(variant, strings.TrimSuffix(archive, "image.tar")+"consul_image.tar")
})

func loadAs(tag, archive string) error {
	out, err := try("podman", "load", "--input", archive)
	if err != nil {
		return err
	}
	_, err = try("podman", "tag", out[strings.LastIndexByte(out, ' ')+1:], tag) // Loaded image: NAME
	return err
}

func needImage(t *testing.T) {
	t.Helper()
	if !sandbox.Inside() {
		t.Skip("requires root and the container image; run make test-long SUITE=image")
	}
	if err := load(); err != nil {
		t.Fatal(err)
	}
}

// try runs a command, and returns its standard output. The error includes its standard error.
func try(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%q: %w\n%s%s", args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := try(args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// refused checks that a command fails with a message.
func refused(t *testing.T, message string, args ...string) {
	t.Helper()
	if _, err := try(args...); err == nil || !strings.Contains(err.Error(), message) {
		t.Errorf("%q: the error is %v, want %q", args, err, message)
	}
}

// await repeats a command until it succeeds and prints want.
func await(t *testing.T, want string, args ...string) {
	t.Helper()
	err := wait.Retry(time.Second/2, deadline, func() error {
		out, err := try(args...)
		if err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("%q printed no %q:\n%s", args, want, out)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// once returns the command line that runs a container to its end.
func once(args ...string) []string {
	return append([]string{"podman", "run", "--pull=never", "--rm"}, args...)
}

// consul returns the command line that runs consul in a running container.
func consul(container string, args ...string) []string {
	return append([]string{"podman", "exec", container, "consul"}, args...)
}

// start starts a container, and removes it at the end of the test.
func start(t *testing.T, args ...string) (container string) {
	t.Helper()
	container = run(t, append([]string{"podman", "run", "--pull=never", "--detach"}, args...)...)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(logs(container))
		}
		run(t, "podman", "rm", "--force", "--volumes", "--time=0", container)
	})
	return container
}

func logs(container string) string {
	out, _ := exec.Command("podman", "logs", container).CombinedOutput() // an error is in the output
	return string(out)
}

func inspect(t *testing.T, container, field string) string {
	t.Helper()
	return run(t, "podman", "inspect", "--format", "{{"+field+"}}", container)
}
