// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

var tlsRevokeCommand = command.Command{
	Synopsis: "Revoke the certificates of a client node",
	Usage:    "[options] NODE | -key-of FILE | -key-id ID",
	Help: `Makes the servers refuse a client node, close its connections, and remove it from the catalog with its
services and locks. NODE revokes every certificate for that name, including future ones. -key-of and
-key-id revoke one key, so that the name can be used again with a new one. Servers cannot be revoked.

A revocation is a cluster setting, which holdfast settings get lists. It needs a token with acl:write
and operator:write.

  $ holdfast tls revoke web-7
  $ holdfast tls revoke -key-of old/node.crt
  $ holdfast tls revoke -undo web-7`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		file := flags.String("key-of", "", "revoke the key of the certificate in `FILE`")
		keyID := flags.String("key-id", "", "revoke the key with this `ID`, as in the audit log")
		undo := flags.Bool("undo", false, "withdraw the revocation")
		approval := command.NewApproval(env, flags, command.ProceedUnattended)
		return func(ctx context.Context, args []string) error {
			name, err := revocationSetting(args, *file, *keyID)
			if err != nil {
				return err
			}
			if *undo {
				return t.Call(ctx, func(ctx context.Context, c *api.Client) error { return withdraw(ctx, c, name, env.Stdout) })
			}
			return t.Perform(ctx, approval, func(ctx context.Context, c *api.Client) (command.Change, error) {
				return revocation(ctx, c, name, env.Stdout)
			})
		}
	},
}

// revocationSetting returns the name of the setting that the arguments select.
func revocationSetting(nodes []string, file, keyID string) (string, error) {
	var names []string
	for _, node := range nodes {
		names = append(names, settings.RevokedNode+strings.ToLower(node))
	}
	if keyID != "" {
		names = append(names, settings.RevokedKey+strings.ToLower(keyID))
	}
	if file != "" {
		certs, err := pki.ReadCerts(file)
		if err != nil {
			return "", err
		}
		if _, err := pki.IdentityOf(certs[0]); err == nil && !pki.IsClientNode(certs[0]) {
			return "", fmt.Errorf("%s is not a client node's certificate, so it cannot be revoked: replace the CA with holdfast tls rotate -ca", file)
		}
		names = append(names, settings.RevokedKey+enrollproto.KeyID(certs[0].RawSubjectPublicKeyInfo))
	}
	if len(names) != 1 {
		return "", command.Usage("expected exactly one of NODE, -key-of and -key-id")
	}
	if _, ok := settings.Lookup(names[0]); !ok {
		return "", command.Usage("expected a node name, or a key ID of 32 hexadecimal digits")
	}
	return names[0], nil
}

// revocation prepares a revocation. name is its setting.
func revocation(ctx context.Context, c *api.Client, name string, out io.Writer) (command.Change, error) {
	config, err := c.RaftConfiguration(ctx, "")
	if err != nil {
		return command.Change{}, err
	}
	node, byName := strings.CutPrefix(name, settings.RevokedNode)
	if byName && slices.ContainsFunc(config.Servers, func(s api.RaftServer) bool { return strings.EqualFold(s.Node, node) }) {
		return command.Change{}, fmt.Errorf("%s is a server, so it cannot be revoked: remove it, and replace the CA with holdfast tls rotate -ca", node)
	}
	if !byName {
		node = "with the key " + strings.TrimPrefix(name, settings.RevokedKey)
	}
	effect := "This disconnects the client node " + node + ", and removes it from the catalog with its services and locks."
	return command.Change{
		Question: command.Question{Effects: []string{effect}, Text: "Revoke it?"},
		Apply: func(ctx context.Context) error {
			if err := c.SetSettings(ctx, map[string]*string{name: new("true")}); err != nil {
				return fmt.Errorf("revoking: %w", err)
			}
			fmt.Fprintf(out, "Success! Revoked: %s\n", name)
			return nil
		},
	}, nil
}

// withdraw resets a revocation, in whichever letter case it was set, and prints whether it was in effect.
func withdraw(ctx context.Context, c *api.Client, name string, out io.Writer) error {
	now, err := c.Settings(ctx)
	if err != nil {
		return err
	}
	change, revoked := map[string]*string{name: nil}, false
	for _, set := range now.Set {
		if strings.EqualFold(set, name) {
			change[set] = nil
			revoked = revoked || now.Settings[set] == "true"
		}
	}
	if err := c.SetSettings(ctx, change); err != nil {
		return err
	}
	if revoked {
		fmt.Fprintf(out, "Success! Revocation withdrawn: %s\n", name)
	} else {
		fmt.Fprintf(out, "Nothing to withdraw: there is no revocation %s. holdfast status lists the revocations.\n", name)
	}
	return nil
}
