// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"flag"
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Variables with the settings that the provider has in its attributes ssh and read_only.
const (
	keyFileVariable    = "HOLDFAST_SSH_PRIVATE_KEY_FILE"
	knownHostsVariable = "HOLDFAST_SSH_KNOWN_HOSTS_FILE"
	jumpVariable       = "HOLDFAST_SSH_JUMP"
	proxyVariable      = "HOLDFAST_SSH_PROXY_COMMAND"
	readOnlyVariable   = "HOLDFAST_READ_ONLY"
)

// MachineAccess holds the settings for SSH logins to machines.
type MachineAccess struct {
	keyFile, knownHosts string
	record              bool
	jump                Strings
	proxy               string
}

// Define defines a flag for each setting.
func (a *MachineAccess) Define(flags *flag.FlagSet) {
	flags.StringVar(&a.keyFile, "private-key-file", "", "`file` of the SSH key for the machines\n(default: the key in HOLDFAST_SSH_PRIVATE_KEY, then the default keys of ssh)")
	flags.StringVar(&a.knownHosts, "known-hosts-file", "", "known hosts `file` for machines without host_keys (default ~/.ssh/known_hosts)")
	flags.BoolVar(&a.record, "record-host-keys", false, "trust a machine on first use, and add its key to the known hosts file")
	flags.Func("jump", "`user@address[:port]` of a jump host; may be repeated, in connection order", func(text string) error {
		a.jump = append(a.jump, text)
		_, err := parseJump(text)
		return err
	})
	flags.Func("proxy-command", "`command` that connects to {host} and {port}; split at spaces, and run without a shell", func(text string) error {
		a.proxy = text
		return sshhost.ProxyCommand(strings.Fields(text)).Check()
	})
}

// Access returns the settings in the form of the platforms.
func (a *MachineAccess) Access() (ssh.Access, error) {
	access := ssh.Access{Key: sshhost.Key{File: a.keyFile}, KnownHosts: sshhost.KnownHosts(a.knownHosts, a.record), Record: a.record, Proxy: strings.Fields(a.proxy)}
	for _, text := range a.jump {
		m, err := parseJump(text)
		if err != nil {
			return access, err
		}
		access.Jump = append(access.Jump, sshhost.Endpoint{User: m.User, Address: m.Address, Port: m.Port, Key: access.Key,
			HostKey: sshhost.HostKey{Given: m.HostKeys, Files: access.KnownHosts, Record: a.record}})
	}
	return access, nil
}

// accessFromVariables returns the settings of a command that has no flags for them.
func accessFromVariables(getenv func(string) string) (ssh.Access, error) {
	a := MachineAccess{keyFile: getenv(keyFileVariable), knownHosts: getenv(knownHostsVariable), proxy: getenv(proxyVariable),
		jump: strings.FieldsFunc(getenv(jumpVariable), func(r rune) bool { return r == ',' })}
	access, err := a.Access()
	if err != nil {
		return access, Usage("%s: %w", jumpVariable, err)
	}
	if text := getenv(readOnlyVariable); text != "" {
		if access.ReadOnly, err = strconv.ParseBool(text); err != nil {
			return access, Usage("%s is %q: use true or false", readOnlyVariable, text)
		}
	}
	return access, nil
}

// parseJump parses a jump host with the syntax of a machine in a spec.Location.
func parseJump(text string) (spec.Machine, error) {
	l, err := spec.ParseLocation("ssh:jump=" + strings.TrimSpace(text))
	if err != nil || len(l.Machines) != 1 {
		return spec.Machine{}, fmt.Errorf("%q is not USER@ADDRESS[:PORT]", text)
	}
	return l.Machines["jump"], nil
}
