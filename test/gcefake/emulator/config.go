// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/discovery"
)

// Config describes the emulated project. The zero value is a project that has just been created; see Established.
type Config struct {
	Project string   // default: holdfast-test
	Zones   []string // default: two in each of three regions; regions are derived from zones

	// Host is the Shared VPC host project, if any. It has all networks, subnetworks and firewall rules.
	Host string
	// NAT lists the regions that have Cloud NAT.
	NAT []string
	// Services are the APIs that are enabled from the start.
	Services []string
	// KeyFiles allows keys of service accounts, which organizations forbid by default.
	KeyFiles bool

	// WithoutDefaultRules omits the firewall rules of the network "default".
	WithoutDefaultRules bool
	// WithoutDefaultNetwork omits the network "default", which a new project has with one subnetwork in every region.
	WithoutDefaultNetwork bool
	// Quota overrides limits by metric, such as CPUS, SSD_TOTAL_GB or NETWORKS. A regional limit applies to each
	// region.
	Quota map[string]float64
	// Images exist in addition to DefaultImages.
	Images []PublicImage
	// ServiceAccounts may be assigned to instances, in addition to the project's default account.
	ServiceAccounts []string
	// NewServiceAccounts have just been created: IAM and Compute Engine each fail the first requests that name one.
	NewServiceAccounts []string
	// Keys are the Cloud KMS keys that Compute Engine may use, in addition to Key.
	Keys []string
	// Policies lists the enforced organization policy constraints. See policy.go.
	Policies []string
	// Permissions, if not nil, are the only permissions that callers have.
	Permissions []string
	// RateLimit is the number of requests per minute for each group of methods. Zero disables all rate limits.
	RateLimit int
	// Token, when set, is the bearer token that every request must carry.
	Token string

	Delay   time.Duration // from an operation's acceptance until it is DONE
	Latency time.Duration // added to every response
	Clock   Clock         // default: the system clock

	// OnCall, if set, is called after each call has been handled.
	OnCall func(Call)
	// Enforce, if set, is called before each operation is DONE, with the network that results from it. It must not call
	// the server. An error is reported by the operation, whose change remains.
	Enforce func(Network) error

	Machines Machines            // default: None
	Document *discovery.Document // default: discovery.Shared
}

// PublicImage is an image that exists when the server starts.
type PublicImage struct {
	Project, Name, Family string
	SizeGB                int64
	Architecture          string // X86_64
	// UEFI is set if the image boots with UEFI, which Shielded VMs require.
	UEFI bool
	// WithoutGVNIC is set if the image lacks the gVNIC driver, which machines of the third and later generations
	// require.
	WithoutGVNIC bool
}

// DefaultImages exist in every emulated project.
func DefaultImages() []PublicImage {
	return []PublicImage{
		{"debian-cloud", "debian-12-bookworm-v20260210", "debian-12", 10, "X86_64", true, false},
		{"debian-cloud", "debian-13-trixie-v20260210", "debian-13", 10, "X86_64", true, false},
		{"debian-cloud", "debian-13-trixie-arm64-v20260210", "debian-13-arm64", 10, "ARM64", true, false},
		{"ubuntu-os-cloud", "ubuntu-2404-noble-amd64-v20260209", "ubuntu-2404-lts-amd64", 10, "X86_64", true, false},
	}
}

func defaults(c Config) (Config, error) {
	c.Project = cmp.Or(c.Project, "holdfast-test")
	if len(c.Zones) == 0 {
		c.Zones = []string{"us-east4-a", "us-east4-b", "us-central1-a", "us-central1-b", "us-west2-a", "us-west2-b"}
	}
	if c.Clock == nil {
		c.Clock = systemClock{}
	}
	if c.Machines == nil {
		c.Machines = None{}
	}
	if c.Document == nil {
		doc, err := discovery.Shared()
		if err != nil {
			return c, err
		}
		c.Document = doc
	}
	return c, validate(c)
}

var zoneName = regexp.MustCompile(`^[a-z]+-[a-z]+[0-9]+-[a-z]$`)

func validate(c Config) error {
	for i, z := range c.Zones {
		if !zoneName.MatchString(z) {
			return fmt.Errorf("zone %q: want a name like us-east4-a", z)
		}
		if slices.Contains(c.Zones[:i], z) {
			return fmt.Errorf("zone %q is named twice", z)
		}
	}
	for _, p := range c.Policies {
		if !slices.Contains(policies, p) {
			return fmt.Errorf("policy %q: want one of %s", p, strings.Join(policies, ", "))
		}
	}
	if c.Delay < 0 || c.Latency < 0 {
		return fmt.Errorf("delay %s, latency %s: neither may be negative", c.Delay, c.Latency)
	}
	return nil
}

// regionOf returns the region of a zone, such as us-east4 for us-east4-a.
func regionOf(zone string) string {
	region, _, _ := strings.CutLast(zone, "-")
	return region
}
