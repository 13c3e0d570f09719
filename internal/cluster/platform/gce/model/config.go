// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hardware"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Config is a cluster's location and the configuration of its machines.
type Config struct {
	Place
	Machines
}

// Place describes where a cluster is and how to reach it, which is enough to observe and destroy it. Only Project and
// Cluster may be stored in the Terraform state.
type Place struct {
	Project string
	Cluster string // the cluster's name, which identifies it within the project

	API API
	// Access configures SSH logins. Its known_hosts files apply only to jump hosts.
	Access ssh.Access
	// BootTimeout is how long a new machine may take to publish its host keys. The default is 5 minutes.
	BootTimeout time.Duration
	// Connect returns the platform that does the work on running machines. The default is ssh.New.
	Connect func(ssh.Config) (Connected, error)
	// Announce makes a machine print its host keys to a serial port. The default is ssh.AnnounceHostKeys.
	Announce func(ctx context.Context, n ssh.Node, a ssh.Access, marker string) error
	// CheckLogin tests a login over a new connection. The default is ssh.CheckLogin.
	CheckLogin func(ctx context.Context, n ssh.Node, a ssh.Access, test ssh.LoginTest) error
}

// Connected is a platform for machines that are running and reachable.
type Connected interface {
	platform.Stopper
	io.Closer

	ObserveExcept(ctx context.Context, omitted []string) (map[string]platform.Machine, error)
}

// Machines names the field of Config that describes a cluster's machines. The type is shared with package spec.
type Machines = machines.Cluster

// API configures access to the Compute Engine API. None of it may be stored in the Terraform state.
type API struct {
	// The caller's own credentials are the first of External, AccessToken and Credentials that is set, or else Application
	// Default Credentials. Credentials is JSON as written by gcloud or the console, such as a service account key.
	External    *ExternalCredentials
	AccessToken string
	Credentials []byte
	// Impersonate is a service account to act as, through the chain Delegates. It is ignored with External.
	Impersonate string
	Delegates   []string
	// Scopes are the OAuth scopes of requested tokens. The defaults are those of Google's provider.
	Scopes []string
	// UserProjectOverride charges API quota to BillingProject, or else to the cluster's project.
	UserProjectOverride bool
	BillingProject      string
	// RequestReason is recorded in Google's audit logs.
	RequestReason string
	// Endpoint overrides the endpoints of all APIs. Without configured credentials, requests to it are unauthenticated.
	Endpoint string
	// Transport, if set, carries all requests, without credentials.
	Transport http.RoundTripper
	// RetryFor is how long a call is retried after temporary errors. The default is 3 minutes.
	RetryFor time.Duration
	// SkipPermissionCheck starts changes without testing whether the credentials can complete them.
	SkipPermissionCheck bool
}

// ExternalCredentials authenticate by workload identity federation, and then act as a service account.
type ExternalCredentials struct{ Audience, ServiceAccount, IdentityToken string }

// These errors explain why a configured value is invalid.
var (
	ErrNoNodes    = errors.New("it is not set")
	ErrName       = errors.New("not a valid name: up to 63 lower-case letters, digits and hyphens, starting with a letter and not ending with a hyphen")
	errNode       = errors.New("not a valid name: up to 63 lower-case letters, digits and hyphens, not starting or ending with a hyphen")
	ErrZone       = errors.New("not a zone name, such as us-east4-a")
	ErrEmpty      = errors.New("it is empty")
	errPath       = errors.New("not an image: [projects/P/]global/images/[family/]NAME, its self link, [P/]NAME or family/NAME")
	errRange      = errors.New("not an address range, such as 203.0.113.0/24")
	errLabel      = errors.New("a label has up to 63 lower-case letters, digits, - and _, and its key starts with a letter")
	errReserved   = errors.New("labels that start with holdfast- are reserved")
	errSameName   = errors.New("two disks would have the same name")
	errNoAccount  = errors.New("the machines have no service account")
	errKey        = errors.New("not a line of authorized_keys")
	errFamilies   = errors.New("a firewall rule cannot combine IPv4 and IPv6 ranges, and the machines have only IPv4 addresses")
	errNetwork    = errors.New("not the name or path of a network")
	errSubnetwork = errors.New("not the name or path of a subnetwork")
	errAddress    = errors.New("not an IPv4 address")
)

// These patterns are Google's rules for names and labels.
var (
	NamePattern  = lazyregexp.New(`^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)
	nodeRE       = lazyregexp.New(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	ZonePattern  = lazyregexp.New(`^[a-z]+-[a-z]+[0-9]+-[a-z]$`)
	networkRE    = lazyregexp.New(`^projects/[^/]+/global/networks/[a-z0-9-]+$`)
	subnetworkRE = lazyregexp.New(`^(projects/[^/]+/regions/[^/]+/subnetworks/)?[a-z0-9-]+$`)
	keyRE        = lazyregexp.New(`^[\p{Ll}\p{Lo}][\p{Ll}\p{Lo}\p{N}_-]{0,62}$`)
	valueRE      = lazyregexp.New(`^[\p{Ll}\p{Lo}\p{N}_-]{0,63}$`)
)

// DefaultScope is the OAuth scope of machines for which none is configured.
const DefaultScope = "https://www.googleapis.com/auth/cloud-platform"

// WithDefaults returns the configuration with the defaults of all unset values.
func (c Config) WithDefaults() Config {
	c.BootTimeout = cmp.Or(c.BootTimeout, 5*time.Minute)
	if c.Connect == nil {
		c.Connect = func(c ssh.Config) (Connected, error) { return ssh.New(c) }
	}
	if c.Announce == nil {
		c.Announce = ssh.AnnounceHostKeys
	}
	if c.CheckLogin == nil {
		c.CheckLogin = ssh.CheckLogin
	}
	c.External = c.External || c.SSHVia == machines.ViaExternal
	c.API.RetryFor = cmp.Or(c.API.RetryFor, 3*time.Minute)
	if len(c.Scopes) == 0 {
		c.Scopes = []string{DefaultScope}
	}
	nodes := map[string]machines.Node{}
	for name, n := range c.Nodes {
		n.MachineType = cmp.Or(n.MachineType, c.MachineType)
		n.Image = cmp.Or(n.Image, c.Image)
		nodes[name] = n
	}
	c.Nodes = nodes
	return c
}

// Validate checks the configuration without calling the API, and returns all problems together.
func (c Config) Validate() error {
	var all Problems
	wrong := func(field, value string, err error, next string) {
		all.Add(&problem.Cause{What: strings.TrimSpace(fmt.Sprintf("%s %q cannot be used", field, value)), Err: err, Next: next})
	}
	check := func(field, value string, ok bool, err error, next string) {
		switch {
		case value == "":
			wrong(field, value, ErrEmpty, next)
		case !ok:
			wrong(field, value, err, next)
		}
	}
	all.Add(c.Place.Validate())
	check("user", c.User, !strings.ContainsAny(c.User, ": \t\r\n"), ErrName, "Specify the user to log in as.")
	for _, line := range machines.PublicKeys(c.PublicKey) {
		check("the public key", line, len(strings.Fields(line)) >= 2, errKey, "Specify the public key.")
	}
	if len(c.Stores) == 0 {
		wrong("stores", "", ErrEmpty, "Specify the type of the data disks.")
	}
	if len(c.Nodes) == 0 {
		wrong("nodes", "", ErrNoNodes, "Specify the nodes.")
	}
	if c.Network != "" {
		check("network", c.Network, networkRE.MatchString(c.NetworkPath()), errNetwork, "Use its name or its self_link.")
	}
	c.checkZones(check)
	c.checkNodes(check)
	c.checkSources(check)
	c.checkGroups(check)
	var four, six []string
	for _, r := range c.SSHRanges {
		p, err := netip.ParsePrefix(r)
		check("the range for SSH", r, err == nil && p == p.Masked(), errRange, "Write the first address of the range and its length.")
		if p.Addr().Is4() {
			four = append(four, r)
		} else if p.Addr().Is6() {
			six = append(six, r)
		}
	}
	if len(four) > 0 && len(six) > 0 {
		wrong("the range for SSH", six[0], errFamilies, "Omit it.")
	}
	for _, k := range slices.Sorted(maps.Keys(c.Labels)) {
		if strings.HasPrefix(k, "holdfast-") {
			wrong("label", k, errReserved, "Use another key.")
		} else if !keyRE.MatchString(k) || !valueRE.MatchString(c.Labels[k]) {
			wrong("label", k, errLabel, "Use another one.")
		}
	}
	for _, t := range c.Tags {
		check("tag", t, NamePattern.MatchString(t), ErrName, "Use another one.")
	}
	if c.ByServiceAccount && c.ServiceAccount == "" {
		wrong("firewall by service account", "", errNoAccount, "Assign a service account to the machines, or use network tags for the rules.")
	}
	return all.Join("the cluster cannot be created on Compute Engine as configured")
}

// Validate checks the project and the cluster's name.
func (p Place) Validate() error {
	switch {
	case p.Project == "":
		return &problem.Cause{What: "project \"\" cannot be used", Err: ErrEmpty, Next: "Specify the project."}
	case !NamePattern.MatchString(p.Cluster):
		return &problem.Cause{What: fmt.Sprintf("the cluster's name %q cannot be used", p.Cluster), Err: ErrName, Next: "Compute Engine requires this format: use another name."}
	}
	return nil
}

func (c Config) checkNodes(check func(field, value string, ok bool, err error, next string)) {
	disks := map[string]string{}
	for _, name := range c.NodeNames() {
		n, at := c.Nodes[name], "node "+name+": "
		check("the node's name", name, nodeRE.MatchString(name), errNode, "Compute Engine requires this format: use another name.")
		if n.Zone != "" || len(c.Zones) == 0 {
			check(at+"zone", n.Zone, ZonePattern.MatchString(n.Zone), ErrZone, "Specify the zone.")
		}
		check(at+"machine type", n.MachineType, NamePattern.MatchString(n.MachineType), ErrName, "Specify the machine type, such as c3-standard-4.")
		check(at+"image", n.Image, machines.Images(n.Image, c.Project) != nil, errPath, "Specify the image by its path.")
		if n.DataDisk != "" {
			check(at+"data disk", n.DataDisk, n.Local(), ErrData, "Use local-ssd, or omit it.")
		}
		if _, takes := hardware.SSDsToRequest(n.MachineType, len(c.Stores)); n.Local() && n.MachineType != "" {
			check(at+"machine type", n.MachineType, takes, ErrNoSSD, "Use one that does, such as n2-standard-4 or c3-standard-4-lssd, or keep the node on a persistent disk.")
		}
		if n.Subnetwork == "" {
			check(at+"network", c.Network, true, nil, "Specify the network or the node's subnetwork.")
		} else {
			check(at+"subnetwork", n.Subnetwork, subnetworkRE.MatchString(machines.Reference(n.Subnetwork, c.Project)), errSubnetwork, "Use its name or its self_link.")
		}
		if n.Address != "" {
			a, err := netip.ParseAddr(n.Address)
			check(at+"address", n.Address, err == nil && a.Is4(), errAddress, "Specify an address in the subnetwork, or omit it.")
		}
		// A boot disk is named after its instance, so node "a-side" would collide with the side disk of node "a".
		for _, d := range []string{InstanceName(c.Cluster, name), DiskName(c.Cluster, name, SideRole), DiskName(c.Cluster, name, DataRole(0)), DiskName(c.Cluster, name, DataRole(1)), DiskName(c.Cluster, name, DataRole(2))} {
			if other, taken := disks[n.Zone+"/"+d]; taken && n.Zone != "" {
				check(at+"name", name, false, fmt.Errorf("%w: %s, with node %s", errSameName, d, other), "Use another name for one of them.")
			}
			disks[n.Zone+"/"+d] = name
		}
	}
}

// NodeNames returns the sorted node names.
func (c Config) NodeNames() []string { return slices.Sorted(maps.Keys(c.Nodes)) }

// store returns the kind of the i-th data disk on a machine type.
func (c Config) store(i int, machineType string) machines.Disk {
	return fitted(c.configuredStore(i), machineType)
}

func (c Config) configuredStore(i int) machines.Disk { return c.Stores[min(i, len(c.Stores)-1)] }

// fitted returns a configured kind with the type that it has on a machine type.
func fitted(k machines.Disk, machineType string) machines.Disk {
	k.Type = hardware.DiskType(k.Type, machineType)
	return k
}

// BootDiskType returns the boot disk type for a machine type.
func (c Config) BootDiskType(machineType string) string {
	return hardware.DiskType(c.BootDisk, machineType)
}

// RegionOf is machines.RegionOf.
func RegionOf(zone string) string { return machines.RegionOf(zone) }
