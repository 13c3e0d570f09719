// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// BakeInputs holds what is installed on a machine before an image is created from its disk.
type BakeInputs struct {
	Binary  string // local path of the holdfast binary, which is installed at the nodes' usual path
	Steps   []agentapi.Step
	Secrets agentapi.Secrets
}

const (
	// bakeBound limits all steps together. Each step also has its own timeout.
	bakeBound = 2 * time.Hour
	sealBound = 2 * time.Minute
)

// Bake prepares a machine for imaging and returns the SHA-256 of the binary. It waits for the machine to boot, installs
// the binary, runs the steps, and removes machine-specific data, after which login is impossible. A failure cannot be
// resumed, so the caller must discard the machine.
func Bake(ctx context.Context, n Node, access Access, b BakeInputs, progress func(string)) (sha256 string, err error) {
	sources, err := upload.ReadAll(ctx, b.Steps)
	if err != nil {
		return "", err
	}
	bin, err := openBinary(b.Binary)
	if err != nil {
		return "", err
	}
	defer bin.close()
	way := access.hostConfig(n)
	way.UserCreatedAtBoot, way.Progress, way.Secrets = true, progress, slices.Collect(maps.Values(b.Secrets))
	host, err := sshhost.New(way)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, host.Close()) }()
	one := &node{name: n.Address, cfg: n, address: n.Address, host: host}
	if err := host.Connect(ctx); err != nil {
		return "", err
	}
	facts, err := host.Facts(ctx, binaryPath)
	if err != nil {
		return "", err
	}
	if err := together(facts.Check(n.Address, bin.requirements())); err != nil {
		return "", err
	}
	installed, err := bin.upload(ctx, one)
	if err != nil {
		return "", err
	}
	progress(fmt.Sprintf("installed %s, %.12s", binaryPath, installed.SHA256))
	if err := one.receive(ctx, b.Steps, sources, progress); err != nil {
		return "", err
	}
	if len(b.Steps) > 0 {
		if err := one.prepare(ctx, b, progress); err != nil {
			return "", err
		}
	}
	progress("removing machine-specific data")
	_, err = host.Run(ctx, sshhost.Command{Args: []string{binaryPath, "image", "seal", "-yes", "-user", n.User}, Root: true, Timeout: sealBound})
	return installed.SHA256, err
}

// receive sends the local files of all steps. The machine checks each of them.
func (n *node) receive(ctx context.Context, steps []agentapi.Step, sources upload.Sources, progress func(string)) error {
	for _, s := range steps {
		if !s.Uploads() {
			continue
		}
		to := func(ctx context.Context, stream io.Reader, _ int64) ([]int, error) {
			_, err := n.host.Run(ctx, sshhost.Command{Args: []string{binaryPath, "image", "receive", s.Name}, Root: true, Timeout: bakeBound, Stdin: stream})
			return nil, err // the command fails if a file is missing
		}
		if err := sources[s.Name].SendAll(ctx, to, func(text string) { progress("step " + s.Name + ": " + text) }); err != nil {
			return fmt.Errorf("upload the files of step %s: %w", s.Name, err)
		}
	}
	return nil
}

var errSteps = errors.New("not all provisioning steps completed")

// prepare runs the provisioning steps. Secrets are sent on standard input.
func (n *node) prepare(ctx context.Context, b BakeInputs, progress func(string)) error {
	recipe, err := json.Marshal(map[string]any{"steps": b.Steps, "secrets": b.Secrets})
	if err != nil {
		return err
	}
	_, err = n.host.Run(ctx, sshhost.Command{Args: []string{binaryPath, "image", "prepare", "-"}, Root: true, Timeout: bakeBound,
		Stdin: bytes.NewReader(recipe), Line: progress})
	if exit, ok := errors.AsType[*sshhost.ExitError](err); ok {
		return &problem.Cause{What: "the image was not created", Err: fmt.Errorf("%w: %w", errSteps, exit), Next: "Fix the step and apply again: a new machine runs all steps from the start."}
	}
	return err
}
