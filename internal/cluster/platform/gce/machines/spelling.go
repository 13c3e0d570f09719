// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package machines

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// This file converts the spellings that Google's Terraform provider accepts to one form each. No function validates: an
// unrecognized value is returned unchanged.

// linkRE matches what precedes the path in a self link of any API version, or in a full resource name.
var linkRE = lazyregexp.New(`^(https://(www|compute)\.googleapis\.com/compute/[a-z0-9]+|//compute\.googleapis\.com)?/`)

// Path converts a self link or a partial path to the form projects/P/…, using project if it names none.
func Path(link, project string) string {
	if _, rest, ok := strings.Cut(link, "/compute/v1/"); ok { // also of a custom endpoint
		link = rest
	}
	link = linkRE.ReplaceAllString(link, "")
	if !strings.HasPrefix(link, "projects/") {
		link = "projects/" + project + "/" + link
	}
	return link
}

// Reference is like Path, but leaves a plain name unchanged.
func Reference(value, project string) string {
	if !strings.Contains(value, "/") {
		return value
	}
	return Path(value, project)
}

var nameRE = lazyregexp.New(`(?:^|/)(zones|machineTypes|diskTypes)/([^/]+)$`)

func nameIn(collection, value string) string {
	if m := nameRE.FindStringSubmatch(value); m != nil && m[1] == collection {
		return m[2]
	}
	return value
}

// Zone returns the name in a zone's link or path.
func Zone(value string) string { return nameIn("zones", value) }

// RegionOf returns the region of a zone, such as us-east4 for us-east4-a.
func RegionOf(zone string) string {
	region, _, _ := strings.CutLast(zone, "-")
	return region
}

// MachineType returns the name in a machine type's link or path.
func MachineType(value string) string { return nameIn("machineTypes", value) }

// DiskType returns the name in a disk type's link or path.
func DiskType(value string) string { return nameIn("diskTypes", value) }

// DefaultAccount stands for the project's default service account for Compute Engine.
const DefaultAccount = "default"

var (
	accountRE = lazyregexp.New(`^(serviceAccount:|projects/[^/]+/serviceAccounts/)`)
	emailRE   = lazyregexp.New(`^[a-z0-9][a-z0-9._-]*@[a-z0-9-]+(\.[a-z0-9-]+)+$`)
)

// Account returns the email address in a service account's resource name or IAM member.
func Account(value string) string {
	return strings.ToLower(accountRE.ReplaceAllString(strings.TrimSpace(value), ""))
}

// IsEmail reports whether account has the form of a service account's email address.
func IsEmail(account string) bool { return emailRE.MatchString(account) }

// scopePrefix precedes the name of each OAuth scope.
const scopePrefix = "https://www.googleapis.com/auth/"

// scopeAliases maps gcloud's aliases to the names of scopes ("gcloud compute instances create", flag --scopes).
var scopeAliases = map[string]string{
	"bigquery": "bigquery", "cloud-platform": "cloud-platform", "datastore": "datastore", "pubsub": "pubsub", "taskqueue": "taskqueue",
	"cloud-source-repos": "source.full_control", "cloud-source-repos-ro": "source.read_only",
	"compute-ro": "compute.readonly", "compute-rw": "compute",
	"logging-write": "logging.write", "trace": "trace.append",
	"monitoring": "monitoring", "monitoring-read": "monitoring.read", "monitoring-write": "monitoring.write",
	"service-control": "servicecontrol", "service-management": "service.management.readonly",
	"sql": "sqlservice", "sql-admin": "sqlservice.admin",
	"storage-full": "devstorage.full_control", "storage-ro": "devstorage.read_only", "storage-rw": "devstorage.read_write",
	"useraccounts-ro": "cloud.useraccounts.readonly", "useraccounts-rw": "cloud.useraccounts", "userinfo-email": "userinfo.email",
}

// Scopes expands the aliases of OAuth scopes, and returns a sorted set.
func Scopes(scopes []string) (all []string) {
	for _, scope := range scopes {
		if name, ok := scopeAliases[scope]; ok {
			scope = scopePrefix + name
		}
		all = append(all, scope)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// IsScope reports whether value is an OAuth scope or the alias of one.
func IsScope(value string) bool {
	return scopeAliases[value] != "" || value == "openid" || strings.HasPrefix(value, "https://") && !strings.ContainsAny(value, ", \t\r\n")
}

// PublicKeys returns the lines of an authorized_keys file without comment lines and surrounding white space.
func PublicKeys(text string) (lines []string) {
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines
}

// publicProjects maps a part of an image's name to the public project in which Google's provider looks for it. Only
// distributions with systemd are listed.
var publicProjects = [][2]string{
	{"fedora-coreos", "fedora-coreos-cloud"}, {"centos", "centos-cloud"}, {"debian", "debian-cloud"}, {"opensuse", "opensuse-cloud"},
	{"rhel", "rhel-cloud"}, {"rocky-linux", "rocky-linux-cloud"}, {"sles", "suse-cloud"}, {"ubuntu", "ubuntu-os-cloud"},
}

var (
	imagePathRE      = lazyregexp.New(`^projects/[a-z0-9.:-]+/global/images/(family/)?[a-z0-9-]+$`)
	imageShorthandRE = lazyregexp.New(`^(?:([a-z0-9.:-]+)/)?([a-z0-9-]+)$`)
)

// Images returns the paths that value may denote, in the order in which Google's provider tries them, or nil if it is
// invalid. A link or a path denotes one. The shorthands NAME, family/NAME and PROJECT/NAME may denote several.
func Images(value, project string) (paths []string) {
	if path := Path(value, project); imagePathRE.MatchString(path) {
		return []string{path}
	}
	m := imageShorthandRE.FindStringSubmatch(value)
	if m == nil {
		return nil
	}
	projects, kinds, name := []string{project}, []string{"", "family/"}, m[2]
	if i := slices.IndexFunc(publicProjects, func(p [2]string) bool { return strings.Contains(name, p[0]) }); i >= 0 {
		projects = append(projects, publicProjects[i][1])
	}
	switch m[1] {
	case "":
	case "family":
		kinds = kinds[1:]
	default:
		projects = []string{m[1]}
	}
	for _, kind := range kinds {
		for _, p := range projects {
			paths = append(paths, "projects/"+p+"/global/images/"+kind+name)
		}
	}
	return paths
}

// Image returns the path of an image or family, unless value is a shorthand that only the API can resolve.
func Image(value, project string) string {
	if paths := Images(value, project); len(paths) == 1 {
		return paths[0]
	}
	return value
}

// Canonical returns the configuration with one spelling of each value, so that equivalent configurations are equal.
func (c Cluster) Canonical(project string) Cluster {
	each := func(values []string, convert func(string) string) (all []string) {
		for _, v := range values {
			all = append(all, convert(v))
		}
		return all
	}
	c.Zones, c.MachineType, c.BootDisk = each(c.Zones, Zone), MachineType(c.MachineType), DiskType(c.BootDisk)
	c.Network = strings.TrimPrefix(Reference(c.Network, project), "projects/"+project+"/global/networks/")
	c.Image, c.ServiceAccount, c.Scopes = Image(c.Image, project), Account(c.ServiceAccount), Scopes(c.Scopes)
	c.PublicKey = strings.Join(PublicKeys(c.PublicKey), "\n")
	c.InstanceGroups = each(c.InstanceGroups, func(link string) string { return Reference(link, project) })
	nodes := map[string]Node{}
	for name, n := range c.Nodes {
		n.Zone, n.MachineType = Zone(n.Zone), MachineType(n.MachineType)
		n.Image, n.Subnetwork = Image(n.Image, project), Reference(n.Subnetwork, project)
		nodes[name] = n
	}
	c.Nodes = nodes
	return c
}

// SameImage reports whether changing a configured image from was to now keeps its meaning. A shorthand keeps the meaning that
// it has for existing machines. In a public project, no image is named like a family.
func SameImage(was, now, project string) bool {
	before, after := Images(was, project), Images(now, project)
	onlyPublic := slices.ContainsFunc(publicProjects, func(p [2]string) bool { return strings.HasPrefix(was, p[1]+"/") })
	switch {
	case len(before) == 0 || len(after) == 0:
		return false
	case len(after) == 1 && onlyPublic:
		return slices.Contains(before, after[0])
	}
	return !slices.ContainsFunc(before, func(path string) bool { return !slices.Contains(after, path) })
}
