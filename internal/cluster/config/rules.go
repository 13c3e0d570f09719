// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/bytesize"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A Rule validates a single value; a number is passed in decimal. The caller adds the attribute and the value to the
// problem's reason.
type Rule func(value string) *problem.Error

// rules maps attributes to their rules. A key is the Go type of the attribute's object, a dot and the attribute's name.
// "[]" stands for the elements of a list, and an empty list is checked as an empty string. The rules of engine options are
// in their struct tags instead.
var rules = sync.OnceValue(func() map[string]Rule {
	return map[string]Rule{
		"Document.name":            matches("cluster name", lazyregexp.New(`^[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?$`), "not a DNS label", "Use up to 63 letters, digits and dashes, starting and ending with a letter or digit."),
		"Document.stores":          NotEmpty,
		"Document.http_hosts[]":    Is("host", "Write the name that clients use, without scheme and port: kv.example.com.", agentapi.CheckHTTPHost),
		"Local.directory":          absolutePath,
		"TLS.hosts[]":              Is("host", "Specify the name or address that clients use for the node, such as db1.example.com or 10.0.0.1.", options.CheckHost),
		"Rollout.min_healthy_time": Duration,
		"Ports.server":             port, "Ports.http": port, "Ports.https": port, "Ports.dns": port,

		"SSH.user": UserName, "Node.user": UserName, "SSH.port": port, "Node.port": port,
		"Node.address":         Is("address", "Specify a host name or an IP address without a port, such as 10.0.0.1.", spec.CheckAddress),
		"Node.cluster_address": Is("address", "Specify the IP address at which the other machines reach it, such as 10.0.0.1.", spec.CheckClusterAddress),
		"Node.host_keys[]":     hostKey,
		"Node.instance_id":     Is("instance ID", "Specify an ID that changes when the machine is replaced: id of aws_instance, or virtual_machine_id of azurerm_linux_virtual_machine.", spec.CheckInstanceID),

		"Match.link":          matches("link", lazyregexp.New(`^/dev/.*[^/]$`), "not a path in /dev", "Specify the whole path, such as /dev/disk/azure/scsi1/lun0."),
		"Match.ebs_volume_id": matches("volume ID", lazyregexp.New(`^vol-[0-9a-f]+$`), "not the ID of an EBS volume", "Specify id of aws_ebs_volume, such as vol-0123456789abcdef0."),
		"Match.azure_lun":     between(0, 255),

		"Store.filesystem": oneOf(spec.Ext4, spec.XFS),
		"Store.attrs[]":    matches("store attribute", lazyregexp.New(`^[^,:= \t\n]+$`), "not one word", "Use words without spaces and without , : =."),
		"Disk.size_gb":     between(1, 64<<10), // a data disk: the side disk has sideDiskSize
		"Disk.type":        DiskKind,
		"Disk.iops":        positive, "Disk.throughput": positive, "Match.size_bytes": positive,
		"Match.name": NotEmpty, "Match.serial": NotEmpty, "Match.wwn": NotEmpty, "Match.by_id": NotEmpty, "Wipe.type": NotEmpty, "Wipe.uuid": NotEmpty,

		"GCE.project": Project, "GCE.user": UserName, "GCE.kms_key": KMSKey, "GCE.boot_disk_gb": between(10, 2048),
		"GCE.zones": NotEmpty, "GCE.zones[]": Zone, "Node.zone": Zone,
		"GCE.machine_type": MachineType, "Node.machine_type": MachineType, "Node.data_disk_type": oneOf(machines.LocalSSD),
		"GCE.ssh_via": SSHVia, "GCE.service_account": ServiceAccount, "GCE.scopes[]": Scope,
		"GCE.public_key": publicKeys, "GCE.ssh_ranges": NotEmpty, "GCE.instance_groups[]": NotEmpty, "Node.subnetwork": NotEmpty, "Node.image": NotEmpty,
		"GCE.ssh_ranges[]": addressRange, "GCE.client_ranges[]": addressRange, "GCE.dns_ranges[]": addressRange, "GCE.datacenter_ranges[]": addressRange,
		"GCE.tags[]": CloudName("tag"), "GCE.client_tags[]": CloudName("tag"), "GCE.dns_tags[]": CloudName("tag"), "GCE.datacenter_tags[]": CloudName("tag"),
	}
})

// unquoted has the keys of rules whose errors omit the value. It is free-form, or may be a private key in place of a public one.
var unquoted = map[string]bool{"Store.attrs[]": true, "GCE.public_key": true, "Node.host_keys[]": true}

// optionalRules is like rules, for the attributes to which Source.ZeroIsUnset applies.
var optionalRules = sync.OnceValue(func() map[string]Rule {
	return map[string]Rule{
		"Document.http_hosts": NotEmpty, "Document.restore_from": NotEmpty,
		"Document.binary_version": binaryVersion,

		"Node.host_keys": NotEmpty, "Node.locality": NotEmpty, "Node.replace_store": NotEmpty,
		"Backup.interval": NotEmpty, "Backup.recipients": NotEmpty, "Backup.retain_count": positive,
		"RaftLogStore.backend": oneOf(options.Backends...), "LogStore.backend": oneOf(options.Backends...),
		"Verification.interval": Duration, "WAL.segment_size_mb": between(1, options.MaxSegmentSizeMB),
		"Failover.mode": oneOf(options.FailoverModes...), "Log.level": oneOf(agentapi.LogLevels...),
		"Buffering.max_staleness": Duration, "Buffering.flush_trigger_size": size, "Buffering.max_buffer_size": size,
	}
})

// Rules that other resources share with clusters.
var (
	// NotEmpty accepts any string that is not empty or all white space.
	NotEmpty = holds("value", "empty", "Set a value, or omit the attribute.", func(value string) bool { return strings.TrimSpace(value) != "" })
	// Duration accepts a positive duration in Go syntax.
	Duration = holds("duration", "not a positive duration", "Write a number and a unit, such as 100ms, 60s or 5m.", func(value string) bool {
		d, err := time.ParseDuration(value)
		return err == nil && d > 0
	})
	// UserName accepts a login name.
	UserName = Is("user", "Specify a user name on the machine, such as ops.", spec.CheckUser)
	// Project accepts a Google Cloud project ID.
	Project = Is("project", "Specify a project ID, such as acme-prod.", spec.CheckProject)
	// KMSKey accepts a Cloud KMS key.
	KMSKey = Is("key", "Specify it as projects/PROJECT/locations/LOCATION/keyRings/RING/cryptoKeys/KEY.", machines.CheckKey)
	// Zone, MachineType and DiskKind accept the name or the link of a zone, a machine type and a disk type.
	Zone        = after(machines.Zone, matches("zone", lazyregexp.New(`^[a-z]+-[a-z]+[0-9]+-[a-z]$`), "not a valid zone name", "Specify a zone name, such as us-east4-a; gcloud compute zones list prints them."))
	MachineType = after(machines.MachineType, CloudName("machine type"))
	SSHVia      = oneOf(string(machines.ViaIAP), string(machines.ViaExternal), string(machines.ViaJump), string(machines.ViaInternal))
	DiskKind    = after(machines.DiskType, CloudName("type of a disk"))
	// Scope and ServiceAccount accept the spellings of Google's provider.
	Scope          = holds("scope", "neither the URL of an OAuth scope nor an alias", "Use a URL such as https://www.googleapis.com/auth/cloud-platform, or an alias such as cloud-platform or storage-rw.", machines.IsScope)
	ServiceAccount = after(machines.Account, holds("service account", "not an email address", "Use the account's email address, or default for the project's default service account.", func(value string) bool {
		return value == "" || value == machines.DefaultAccount || machines.IsEmail(value)
	}))
	// StorageLocation is where an image is stored.
	StorageLocation = matches("storage location", lazyregexp.New(`^(asia|eu|us|[a-z]+-[a-z]+[0-9]+)$`), "neither a region nor a multi-region", "Specify a region such as us-east4, or one of asia, eu and us.")
)

var (
	nodeName = Is("node name", "Use up to 63 lower-case letters, digits and dashes, starting and ending with a letter or digit.", spec.CheckNode)
	port     = between(1, 65535)
	positive = holds("value", "not a positive number", "Use 1 or more, or omit it.", func(value string) bool { return number(value) > 0 })
	size     = holds("size", "not a positive size", "Write a number and a unit: 256KiB, 50MiB, 10MB.", func(value string) bool {
		n, err := bytesize.Parse(value)
		return err == nil && n > 0
	})
	exactVersion     = matches("version", lazyregexp.New(`^(0|[1-9]\d*)\.\d+\.\d+(-[0-9A-Za-z.-]+)?$`), "not an exact version", "Write it as holdfast version prints it.")
	supportedVersion = holds("version", fmt.Sprintf("older than %v, the oldest release that this version can manage", build.Previous),
		fmt.Sprintf("Pin %v or later. To stay on the older release, keep using its provider or its holdfast cluster.", build.Previous),
		func(value string) bool { return !build.VersionTooOld(value) })
	hostKey = Is("host key", "ssh-keyscan -t ed25519 ADDRESS prints a known_hosts line; compare it with the key on the machine's console.", func(line string) error {
		_, err := spec.HostKey(line)
		return err
	})
	publicKeys = holds("public key", "not in the format of authorized_keys", `Use the content of the key's .pub file, such as file("~/.ssh/id_ed25519.pub"), with one key per line.`, func(value string) bool {
		lines := machines.PublicKeys(value)
		return len(lines) > 0 && !slices.ContainsFunc(lines, func(line string) bool {
			_, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
			return err != nil && !dsaLine.MatchString(line)
		})
	})
	addressRange = holds("range", "not an address range that starts at its first address", "Write it with its length: 203.0.113.0/24, or 203.0.113.7/32 for one address.", func(value string) bool {
		p, err := netip.ParsePrefix(value)
		return err == nil && p == p.Masked()
	})
)

// dsaLine matches a line of authorized_keys with a DSA key, which package ssh cannot parse. The machine may accept it.
var dsaLine = lazyregexp.New(`(^|\s)ssh-dss\s+AAAAB3NzaC1kc3M[0-9A-Za-z+/]+=*(\s|$)`)

// binaryVersion accepts a version that a cluster can be pinned to.
func binaryVersion(value string) *problem.Error {
	return cmp.Or(exactVersion(value), supportedVersion(value))
}

// CloudName accepts a Compute Engine resource name. of is the kind of resource, for the error message.
func CloudName(of string) Rule {
	return matches(of, lazyregexp.New(`^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`),
		"not a valid Compute Engine name: up to 63 lower-case letters, digits and hyphens, starting with a letter", "Write it as gcloud prints it.")
}

// Is returns a rule for check, whose error text must complete the sentence "this is ...".
func Is(what, next string, check func(string) error) Rule {
	return func(value string) *problem.Error {
		if err := check(value); err != nil {
			return &problem.Error{What: "Invalid " + what, Why: "this is " + err.Error(), Next: next}
		}
		return nil
	}
}

// after returns a rule that applies to the canonical form of a value.
func after(canonical func(string) string, rule Rule) Rule {
	return func(value string) *problem.Error { return rule(canonical(value)) }
}

// holds returns a rule that accepts the values for which valid is true. The argument otherwise describes an invalid value,
// and completes the sentence "this is ...".
func holds(what, otherwise, next string, valid func(string) bool) Rule {
	return Is(what, next, func(value string) error {
		if valid(value) {
			return nil
		}
		return errors.New(otherwise)
	})
}

func matches(what string, pattern *lazyregexp.Regexp, otherwise, next string) Rule {
	return holds(what, otherwise, next, pattern.MatchString)
}

func oneOf(choices ...string) Rule {
	return holds("value", "not supported", "Use one of "+strings.Join(choices, ", ")+".", func(value string) bool { return slices.Contains(choices, value) })
}

func between(least, most int64) Rule {
	return holds("value", "out of range", fmt.Sprintf("Use a number from %d to %d.", least, most), func(value string) bool {
		return least <= number(value) && number(value) <= most
	})
}

func number(value string) int64 {
	n, _ := strconv.ParseInt(value, 10, 64) // it was formatted from a number
	return n
}

func sideDiskSize(value string) *problem.Error {
	if number(value) >= spec.MinSideDiskGB {
		return nil
	}
	return &problem.Error{What: "The side disk is too small",
		Why:  fmt.Sprintf("a side disk needs at least %d GiB, to hold the log for as long as the data disk may hang", spec.MinSideDiskGB),
		Next: fmt.Sprintf("Set it to %d or more, or omit it.", spec.MinSideDiskGB)}
}

// absolutePath requires a clean absolute path other than the root directory. Only Terraform passes relative or unclean
// paths, because the paths of a cluster file are resolved when it is read.
func absolutePath(value string) *problem.Error {
	why := ""
	switch {
	case !filepath.IsAbs(value):
		why = "the path is not absolute, and Terraform may run in another directory next time"
	case filepath.Clean(value) != value:
		why = "the path is not in its shortest form, " + filepath.Clean(value)
	case value == "/":
		why = "this is the root directory"
	default:
		return nil
	}
	return &problem.Error{What: "Invalid directory", Why: why, Next: `Use an absolute path; abspath(".holdfast") converts a relative one.`}
}
