// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var errNoDefaultAccount = errors.New("the project has no default service account")

// resolved returns a platform without the spellings that only the API can resolve: the service account "default", and the
// shorthands of images. Instances report the resolved values, so the others would always differ.
func (p *Platform) resolved(ctx context.Context) (*Platform, error) {
	at := *p
	account, err := p.resolveAccount(ctx)
	if err != nil {
		return nil, err
	}
	at.cfg.ServiceAccount = account
	at.cfg.Nodes = maps.Clone(p.cfg.Nodes)
	paths := map[string]string{} // by configured image
	for name, n := range p.cfg.Nodes {
		if paths[n.Image] == "" {
			path, err := p.resolveImage(ctx, n.Image)
			if err != nil {
				return nil, compute.WithAdvice("image "+n.Image, err)
			}
			paths[n.Image] = path
		}
		n.Image = paths[n.Image]
		at.cfg.Nodes[name] = n
	}
	return &at, nil
}

// resolveAccount returns the email address of the machines' service account, or the empty string if they have none.
func (p *Platform) resolveAccount(ctx context.Context) (string, error) {
	if p.cfg.ServiceAccount != machines.DefaultAccount {
		return p.cfg.ServiceAccount, nil
	}
	project, err := p.client.GetProject(ctx)
	if err != nil {
		return "", compute.WithAdvice("the project's default service account is not known", err)
	}
	if project.GetDefaultServiceAccount() == "" {
		return "", &problem.Cause{What: `service account "default" cannot be used`, Err: errNoDefaultAccount, Next: "Specify the email address of a service account."}
	}
	return project.GetDefaultServiceAccount(), nil
}

// resolveImage returns the path of an image or family. A shorthand keeps the meaning that it has for the existing machines, so
// that neither a new image of the same name nor a withdrawn family affects them.
func (p *Platform) resolveImage(ctx context.Context, image string) (string, error) {
	paths := machines.Images(image, p.cfg.Project)
	if len(paths) < 2 {
		return machines.Image(image, p.cfg.Project), nil
	}
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return "", err
	}
	for _, path := range paths {
		if slices.ContainsFunc(have.Instances, func(i model.Instance) bool { return i.Image == path }) {
			return path, nil
		}
	}
	path, _, err := p.client.ResolveImage(ctx, image)
	return path, err
}

// checkBinary returns an error if the holdfast binary does not run on a machine type, which is nil if it is not known. A plan that
// installs nothing has no binary.
func checkBinary(binary string, kind *computepb.MachineType) error {
	if binary == "" {
		return nil
	}
	want := "amd64"
	if kind.GetArchitecture() == "ARM64" {
		want = "arm64"
	}
	have, err := sshhost.BinaryGOARCH(binary)
	if err == nil && kind != nil && have != want {
		err = fmt.Errorf("%w: it is for %s, and %s is %s", sshhost.ErrArchitecture, have, kind.GetName(), want)
	}
	if err == nil {
		return nil
	}
	return &problem.Cause{What: "the holdfast binary does not run on the machines", Err: err,
		Next: build.InstallHint(want) + " Then set HOLDFAST_BINARY or the provider's binary to its path."}
}
