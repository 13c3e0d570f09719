// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A machine's metadata lists who may log in, as USER:LINE, where LINE is a line of authorized_keys. Google's guest
// agent creates the user, with sudo rights.
//
// If Machines.PublicKey is set, it determines the metadata. Otherwise a new machine gets the public half of Access.Key
// and keeps it, even across a replacement, so that operators with different keys do not lock each other out.

// The guest agent also gives root to every key in the project's metadata, unless block-project-ssh-keys is set or OS Login is on.
// An instance's enable-oslogin overrides the project's. It is always set, because the keys in metadata stop working with OS Login.

var errOSLogin = errors.New("the project enables OS Login, and the machines would disable it")

const chooseOSLogin = "Set gce.os_login = true and gce.user to the OS Login name of the key's owner, or confirm the exception with gce.os_login = false."

// flag formats a Boolean value for metadata.
func flag(on bool) string {
	if on {
		return "TRUE"
	}
	return "FALSE"
}

// isSet parses a flag as the guest agent does.
func isSet(value string) bool {
	on, err := strconv.ParseBool(value)
	return err == nil && on
}

func enablesOSLogin(p *computepb.Project) bool {
	return slices.ContainsFunc(p.GetCommonInstanceMetadata().GetItems(), func(item *computepb.Items) bool {
		return item.GetKey() == metaOSLogin && isSet(item.GetValue())
	})
}

// overridesOSLogin reports whether the machines disable the project's OS Login although the configuration does not say so.
func (c Config) overridesOSLogin(inProject bool) bool { return inProject && !c.OSLogin && !c.NoOSLogin }

// withKeyDefault applies the default for project-wide SSH keys. They are blocked unless the cluster is older than that default,
// because its operators may depend on them. Then a machine keeps its setting, and so does its successor.
func (n wantedNode) withKeyDefault(have observed) wantedNode {
	blocks := len(have.instances)+len(have.disks) == 0 ||
		slices.ContainsFunc(have.disks, func(d disk) bool { return d.origin.blocksKeys })
	current := ""
	for _, i := range have.node(n.name).instances {
		blocks, current = i.origin.blocksKeys, i.metadata[metaBlockKeys]
	}
	if blocks {
		return n
	}
	n.instance.origin.blocksKeys, n.disks = false, slices.Clone(n.disks)
	for i := range n.disks {
		n.disks[i].origin.blocksKeys = false
	}
	if !n.choosesKeys {
		metadata := with(n.instance.metadata)
		delete(metadata, metaBlockKeys)
		n.instance.metadata = with(metadata, metaBlockKeys, current)
	}
	return n
}

// LoginNotices warns of an existing cluster that admits project-wide SSH keys or disables the project's OS Login, unless the
// configuration says so.
func (p *Platform) LoginNotices(ctx context.Context, c platform.Cluster) []problem.Error {
	have, err := p.client.observe(ctx, p.cfg)
	if err != nil {
		return nil // Pending reports it
	}
	return p.loginNotices(ctx, have.of(c.ID))
}

func (p *Platform) loginNotices(ctx context.Context, have observed) (all []problem.Error) {
	if p.cfg.OSLogin || len(have.instances) == 0 {
		return nil
	}
	var open []string
	for _, i := range have.instances {
		if p.cfg.BlockProjectKeys == nil && !i.origin.blocksKeys && !isSet(i.metadata[metaBlockKeys]) {
			open = append(open, i.name)
		}
	}
	if len(open) > 0 {
		all = append(all, problem.Error{Field: "gce.block_project_ssh_keys", What: "Project-wide SSH keys have root access to the machines",
			Why:  "the cluster is older than the default that blocks them, so " + strings.Join(open, ", ") + " accept every key in the project's metadata",
			Next: "Check that nobody depends on such a key, and set gce.block_project_ssh_keys = true. This does not restart any machine. To keep the keys, set it to false."})
	}
	if project, err := p.client.getProject(ctx); err == nil && p.cfg.overridesOSLogin(enablesOSLogin(project)) {
		all = append(all, problem.Error{Field: "gce.os_login", What: "The machines disable the project's OS Login",
			Why: "the project enables OS Login, but gce.os_login is not set", Next: chooseOSLogin})
	}
	return all
}

// checkKey returns an error if the plan creates a machine for which no SSH key is available.
func (c Config) checkKey(todo plan) error {
	if !slices.ContainsFunc(todo.actions(), func(a action) bool { return a.do == createInstance && a.instance.metadata[metaKeys] == "" }) {
		return nil
	}
	_, err := c.ownKey()
	return err
}

// keys returns the ssh-keys metadata for a user and a line of authorized_keys.
func keys(user, line string) string { return user + ":" + strings.TrimSpace(line) }

// user returns the login name for a machine. It is the configured user, unless the metadata lists only other users, as
// on a machine that was created for another user. Then it is the first of those.
func (c Config) user(i instance) string {
	first := ""
	for line := range strings.Lines(i.metadata[metaKeys]) {
		user, _, _ := strings.Cut(strings.TrimSpace(line), ":")
		if user == c.User {
			return user
		}
		first = cmp.Or(first, user)
	}
	return cmp.Or(first, c.User)
}

// in identifies the machine for a proxy command.
func (i instance) in(project string) sshhost.Instance {
	return sshhost.Instance{Project: project, Zone: i.zone, Name: i.name}
}

// ownKey returns the ssh-keys metadata for the public half of Access.Key.
func (c Config) ownKey() (string, error) {
	line, err := c.Access.Key.Public()
	if err != nil {
		return "", &problem.Cause{What: "no SSH key is available for the machines", Err: err,
			Next: "Configure a private key with ssh.private_key_file or an ssh-agent, or specify the public key for the machines."}
	}
	return keys(c.User, line), nil
}
