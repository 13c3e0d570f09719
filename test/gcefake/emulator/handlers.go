// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

// handler executes a request for one method. It is called with the server's mutex held.
type handler func(*Server, *request) (answer, error)

// handlers lists the emulated methods. All other methods in the document return 501.
var handlers map[string]handler

// The table is filled in init to avoid an initialization cycle: the handlers refer to it through the server.
func init() {
	handlers = map[string]handler{
		"compute.projects.get": getProject,

		"compute.projects.getXpnHost": getXpnHost, "compute.routers.list": listRouters, "compute.subnetworks.testIamPermissions": testSubnetworkPermissions,
		"compute.images.testIamPermissions": testImagePermissions,

		"compute.zones.get": getZone, "compute.zones.list": listZones,
		"compute.regions.get": getRegion, "compute.regions.list": listRegions,
		"compute.machineTypes.get": getMachineType, "compute.machineTypes.list": listMachineTypes,
		"compute.diskTypes.get": getDiskType, "compute.diskTypes.list": listDiskTypes,

		"compute.zoneOperations.get": getOperation, "compute.zoneOperations.wait": getOperation, "compute.zoneOperations.list": listOperations,
		"compute.regionOperations.get": getOperation, "compute.regionOperations.wait": getOperation, "compute.regionOperations.list": listOperations,
		"compute.globalOperations.get": getOperation, "compute.globalOperations.wait": getOperation, "compute.globalOperations.list": listOperations,

		"compute.networks.insert": insertNetwork, "compute.networks.get": getNetwork, "compute.networks.list": listNetworks, "compute.networks.delete": deleteNetwork,
		"compute.subnetworks.insert": insertSubnetwork, "compute.subnetworks.get": getSubnetwork, "compute.subnetworks.list": listSubnetworks,
		"compute.subnetworks.aggregatedList": aggregatedSubnetworks, "compute.subnetworks.delete": deleteSubnetwork,
		"compute.subnetworks.setPrivateIpGoogleAccess": setPrivateGoogleAccess,
		"compute.firewalls.insert":                     insertFirewall, "compute.firewalls.get": getFirewall, "compute.firewalls.list": listFirewalls,
		"compute.firewalls.patch": changeFirewall, "compute.firewalls.update": changeFirewall, "compute.firewalls.delete": deleteFirewall,

		"compute.addresses.insert": insertAddress, "compute.addresses.get": getAddress, "compute.addresses.list": listAddresses,
		"compute.addresses.aggregatedList": aggregatedAddresses, "compute.addresses.delete": deleteAddress,

		"compute.instanceGroups.insert": insertGroup, "compute.instanceGroups.get": getGroup, "compute.instanceGroups.delete": deleteGroup,
		"compute.instanceGroups.addInstances": addGroupInstances, "compute.instanceGroups.listInstances": listGroupInstances,

		"compute.images.insert": insertImage, "compute.images.get": getImage, "compute.images.getFromFamily": getImageFromFamily,
		"compute.images.list": listImages, "compute.images.delete": deleteImage,
		"compute.images.patch": patchImage, "compute.images.setLabels": setImageLabels, "compute.images.deprecate": deprecateImage,

		"compute.instanceTemplates.insert": insertTemplate, "compute.instanceTemplates.get": getTemplate, "compute.instanceTemplates.delete": deleteTemplate,
		"compute.regionInstanceTemplates.insert": insertTemplate, "compute.regionInstanceTemplates.get": getTemplate, "compute.regionInstanceTemplates.delete": deleteTemplate,
		"compute.instanceTemplates.aggregatedList": aggregatedTemplates,

		"compute.disks.insert": insertDisk, "compute.disks.get": getDisk, "compute.disks.list": listDisks, "compute.disks.aggregatedList": aggregatedDisks,
		"compute.disks.delete": deleteDisk, "compute.disks.resize": resizeDisk, "compute.disks.update": updateDisk, "compute.disks.setLabels": setDiskLabels,

		"compute.instances.insert": insertInstance, "compute.instances.get": getInstance, "compute.instances.list": listInstances,
		"compute.instances.aggregatedList": aggregatedInstances, "compute.instances.delete": deleteInstance,
		"compute.instances.start": startInstance, "compute.instances.stop": stopInstance, "compute.instances.reset": resetInstance,
		"compute.instances.suspend": suspendInstance, "compute.instances.resume": resumeInstance,
		"compute.instances.addAccessConfig": addAccessConfig, "compute.instances.deleteAccessConfig": deleteAccessConfig,
		"compute.instances.attachDisk": attachDisk, "compute.instances.detachDisk": detachDisk,
		"compute.instances.setMachineType": setMachineType, "compute.instances.setLabels": setInstanceLabels,
		"compute.instances.setMetadata": setInstanceMetadata, "compute.instances.setTags": setInstanceTags,
		"compute.instances.setDeletionProtection": setDeletionProtection, "compute.instances.setScheduling": setScheduling,
		"compute.instances.setDiskAutoDelete": setDiskAutoDelete, "compute.instances.setServiceAccount": setServiceAccount,
		"compute.instances.getSerialPortOutput": getSerialPortOutput, "compute.instances.getGuestAttributes": getGuestAttributes,
	}
}
