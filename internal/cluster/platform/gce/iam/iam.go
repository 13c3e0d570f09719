// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package iam lists the IAM permissions that Holdfast's calls of the Compute Engine API need. Its test compares the
// list with the calls in package gce, and with the guide.
package iam

import (
	"maps"
	"slices"
	"strings"
)

// methods has the permissions of each API method, for the fields that Holdfast sets.
var methods = map[string][]string{
	"addresses.aggregatedList": {"addresses.list"},
	"addresses.delete":         {"addresses.deleteInternal"},
	"addresses.get":            {"addresses.get"},
	"addresses.insert":         {"addresses.createInternal", "subnetworks.use"},

	"disks.aggregatedList": {"disks.list"},
	"disks.delete":         {"disks.delete"},
	"disks.get":            {"disks.get"},
	"disks.insert":         {"disks.create", "disks.setLabels"},
	"disks.resize":         {"disks.resize"},
	"disks.setLabels":      {"disks.setLabels"},
	"disks.update":         {"disks.update"},

	"firewalls.delete": {"firewalls.delete", "networks.updatePolicy"},
	"firewalls.get":    {"firewalls.get"},
	"firewalls.insert": {"firewalls.create", "networks.updatePolicy"},
	"firewalls.list":   {"firewalls.list"},
	"firewalls.patch":  {"firewalls.update", "networks.updatePolicy"},
	"firewalls.update": {"firewalls.update", "networks.updatePolicy"},

	"images.delete":        {"images.delete"},
	"images.deprecate":     {"images.deprecate"},
	"images.get":           {"images.get"},
	"images.getFromFamily": {"images.getFromFamily"},
	"images.insert":        {"images.create", "images.setLabels", "disks.useReadOnly"},
	"images.list":          {"images.list"},
	"images.patch":         {"images.update"},
	"images.setLabels":     {"images.setLabels"},
	// This call needs images.list in the image's project. If the credentials lack it, the permissions on that project are tested
	// instead.
	"images.testIamPermissions": {},

	"instanceGroups.addInstances":  {"instanceGroups.update", "instances.use"},
	"instanceGroups.listInstances": {"instanceGroups.get", "instanceGroups.list"},

	"instanceTemplates.aggregatedList": {"instanceTemplates.list"},

	"instances.addAccessConfig":     {"instances.addAccessConfig", "subnetworks.useExternalIp"},
	"instances.deleteAccessConfig":  {"instances.deleteAccessConfig"},
	"instances.aggregatedList":      {"instances.list"},
	"instances.attachDisk":          {"instances.attachDisk", "disks.use"},
	"instances.delete":              {"instances.delete"},
	"instances.detachDisk":          {"instances.detachDisk"},
	"instances.get":                 {"instances.get"},
	"instances.getGuestAttributes":  {"instances.getGuestAttributes"},
	"instances.getSerialPortOutput": {"instances.getSerialPortOutput"},
	"instances.insert": {"instances.create", "instances.setLabels", "instances.setMetadata", "instances.setTags", "instances.setServiceAccount",
		"disks.create", "disks.setLabels", "disks.use", "images.useReadOnly", "subnetworks.use", "subnetworks.useExternalIp",
		"addresses.useInternal", "instances.createTagBinding"},
	"instances.resume":                {"instances.resume"},
	"instances.setDeletionProtection": {"instances.setDeletionProtection"},
	"instances.setDiskAutoDelete":     {"instances.setDiskAutoDelete", "disks.update"},
	"instances.setLabels":             {"instances.setLabels"},
	"instances.setMachineType":        {"instances.setMachineType"},
	"instances.setMetadata":           {"instances.setMetadata"},
	"instances.setScheduling":         {"instances.setScheduling"},
	"instances.setServiceAccount":     {"instances.setServiceAccount"},
	"instances.setTags":               {"instances.setTags"},
	"instances.start":                 {"instances.start"},
	"instances.stop":                  {"instances.stop"},

	"globalOperations.wait": {"globalOperations.get"},
	"regionOperations.wait": {"regionOperations.get"},
	"zoneOperations.wait":   {"zoneOperations.get"},

	"diskTypes.get":                  {"diskTypes.get"},
	"machineTypes.get":               {"machineTypes.get"},
	"networks.get":                   {"networks.get"},
	"projects.get":                   {"projects.get"},
	"projects.getXpnHost":            {"projects.get"},
	"regions.get":                    {"regions.get"},
	"routers.list":                   {"routers.list"},
	"subnetworks.get":                {"subnetworks.get"},
	"subnetworks.testIamPermissions": {"subnetworks.list"},
	"zones.get":                      {"zones.get"},
}

// Permission is an IAM permission, such as compute.disks.create.
type Permission string

// These permissions of instances.insert are needed only if the instance has what they name.
const (
	SetServiceAccount  Permission = "compute.instances.setServiceAccount"
	UseExternalIP      Permission = "compute.subnetworks.useExternalIp"
	UseReservedAddress Permission = "compute.addresses.useInternal"
	BindTags           Permission = "compute.instances.createTagBinding"
)

// ActAs is needed on the service account that an instance is given.
const ActAs Permission = "iam.serviceAccounts.actAs"

// UseTunnel is needed to connect to an instance through IAP.
const UseTunnel Permission = "iap.tunnelInstances.accessViaIAP"

// UseTagValue is needed on the value of each resource manager tag.
const UseTagValue Permission = "resourcemanager.tagValueBindings.create"

// UseImage is needed on the image of a boot disk.
const UseImage Permission = "compute.images.useReadOnly"

// Of returns the sorted permissions of methods such as "disks.insert".
func Of(calls ...string) []Permission {
	var all []Permission
	for _, call := range calls {
		for _, p := range methods[call] {
			all = append(all, Permission("compute."+p))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// All returns the sorted permissions of all methods.
func All() []Permission { return Of(slices.Collect(maps.Keys(methods))...) }

// Scope is the resource on which a permission must be granted.
type Scope int

// The scopes.
const (
	Project        Scope = iota // of the instances
	NetworkProject              // the host project with Shared VPC, and otherwise the same as Project
	Subnetwork
	Image
)

// Scope returns where p must be granted.
func (p Permission) Scope() Scope {
	switch resource, _, _ := strings.Cut(strings.TrimPrefix(string(p), "compute."), "."); resource {
	case "firewalls", "networks", "routers", "globalOperations":
		return NetworkProject
	case "subnetworks":
		return Subnetwork
	case "images":
		return Image
	}
	return Project
}
