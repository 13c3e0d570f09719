// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package entrypoint makes the binary the entry point of the container images. It translates the commands and variables of
// Consul's image into a command line. It writes no file. Only in the variant consul does it change an owner or the user.
package entrypoint

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// Name is the name of the link through which the image starts the binary. It is that of the script in Consul's image, so that
// derived images can call it.
const Name = "docker-entrypoint.sh"

// A Line is a command line.
type Line struct {
	Program string
	Args    []string
}

func startsNode(p profile.Profile, args []string) bool {
	if len(args) == 0 {
		return false
	}
	return args[0] == "engine" || args[0] == "agent" && p.Has(profile.AgentIsEngine)
}

// Translate returns the command line for the arguments of a container. commands are those of the program consul.
func Translate(args []string, getenv func(string) string, commands command.Set) (Line, error) {
	if len(args) == 0 {
		return Line{Program: profile.ConsulName}, nil
	}
	first, rest := args[0], args[1:]
	_, known := commands[first]
	switch {
	case first == "agent":
		flags, err := agentFlags(getenv, isDev(rest))
		return Line{profile.ConsulName, slices.Concat(args[:1], flags, rest)}, err
	case known, first == "help", strings.HasPrefix(first, "-"):
		return Line{profile.ConsulName, args}, nil
	}
	return Line{first, rest}, nil
}

// agentFlags returns the flags that precede the user's, which therefore override them.
func agentFlags(getenv func(string) string, dev bool) ([]string, error) {
	flags := []string{"-config-dir=" + cmp.Or(getenv("CONSUL_CONFIG_DIR"), "/consul/config")}
	if !dev { // as in Consul, a development server starts empty
		flags = append(flags, "-data-dir="+dataDir(getenv))
	}
	for _, v := range []struct{ flag, literal, network string }{
		{"-bind=", "CONSUL_BIND", "CONSUL_BIND_INTERFACE"},
		{"-client=", "CONSUL_CLIENT", "CONSUL_CLIENT_INTERFACE"},
	} {
		literal, name := getenv(v.literal), getenv(v.network)
		if literal != "" || name == "" {
			flags = append(flags, strings.Fields(literal)...)
			continue
		}
		address, err := firstIPv4(name)
		if err != nil {
			return nil, &problem.Cause{
				What: "an environment variable is invalid", Why: fmt.Sprintf("%s = %q: %v", v.network, name, err),
				Next: "Set it to a network interface of the container, such as eth0, or unset it.",
			}
		}
		flags = append(flags, v.flag+address)
	}
	return flags, nil
}

func dataDir(getenv func(string) string) string {
	return cmp.Or(getenv("CONSUL_DATA_DIR"), "/consul/data")
}

// Marker is the variable that is set for every program below the entry point.
const Marker = "HOLDFAST_ENTRYPOINT"

// Mark sets Marker for this process and all that it starts.
func Mark() error { return os.Setenv(Marker, "1") }

// WithLocalConfig adds CONSUL_LOCAL_CONFIG to a command line that starts a node below the entry point, also through a script.
// The variable may enable ACLs. Elsewhere it is not added, because Consul's own entry point has saved it as a file.
func WithLocalConfig(p profile.Profile, args []string, getenv func(string) string) []string {
	if !startsNode(p, args) {
		return args
	}
	text := getenv("CONSUL_LOCAL_CONFIG")
	if text == "" || getenv(Marker) == "" {
		return args
	}
	return slices.Concat(args[:1], []string{"-hcl=" + text}, args[1:])
}

func isDev(args []string) (dev bool) {
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		if name == "-dev" || name == "--dev" {
			dev, _ = strconv.ParseBool(cmp.Or(value, "true")) // the command reports an invalid value
		}
	}
	return dev
}

func firstIPv4(name string) (string, error) {
	network, err := net.InterfaceByName(name)
	if err != nil {
		return "", err
	}
	addresses, err := network.Addrs()
	if err != nil {
		return "", err
	}
	for _, address := range addresses {
		if prefix, ok := address.(*net.IPNet); ok && prefix.IP.To4() != nil {
			return prefix.IP.String(), nil
		}
	}
	return "", fmt.Errorf("%s has no IPv4 address", name)
}

// Exec replaces the process with the line's program. It returns only if that fails.
func (l Line) Exec() error {
	file, err := exec.LookPath(l.Program)
	if err == nil {
		err = syscall.Exec(file, append([]string{l.Program}, l.Args...), os.Environ())
	}
	next := "Run the image with `help` to list the commands."
	if !InConsulVariant(os.Getenv) {
		next += " It has no shell: for one, add -consul to its tag."
	}
	return &problem.Cause{
		What: fmt.Sprintf("%q is neither a command nor a program of this image", l.Program), Why: err.Error(),
		Next: next,
	}
}
