// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package config defines the user's configuration of a cluster, validates it, and converts it to a spec.Cluster. The Terraform
// resource holdfast_cluster and the files of "holdfast cluster" both decode into these types, so their attributes have
// the same meaning.
//
// A field's tfsdk tag is its attribute name in both. Pointer fields are optional attributes without a default.
package config

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Cluster is a complete configuration with defaults applied. Exactly one of Local, SSH and GCE is set.
type Cluster struct {
	options.Options

	Name               string               `tfsdk:"name"`
	Local              *Local               `tfsdk:"local"`
	SSH                *SSH                 `tfsdk:"ssh"`
	GCE                *GCE                 `tfsdk:"gce"`
	Nodes              map[string]Node      `tfsdk:"nodes"`
	MovedToPool        []string             `tfsdk:"moved_to_pool"`
	Ports              Ports                `tfsdk:"ports"`
	HTTPHosts          []string             `tfsdk:"http_hosts"`
	Stores             []Store              `tfsdk:"stores"`
	SideDisk           Disk                 `tfsdk:"side_disk"`
	RaftLogStore       options.RaftLogStore `tfsdk:"raft_logstore"`
	WALFailover        Failover             `tfsdk:"wal_failover"`
	Settings           map[string]string    `tfsdk:"settings"`
	Backup             *Backup              `tfsdk:"backup"`
	Log                Log                  `tfsdk:"log"`
	Server             Server               `tfsdk:"server"`
	TLS                *TLS                 `tfsdk:"tls"`
	Provision          []steps.OnNode       `tfsdk:"provision"`
	DeletionProtection bool                 `tfsdk:"deletion_protection"`
	Binary             string               `tfsdk:"binary"`
	BinaryVersion      string               `tfsdk:"binary_version"`
	Rollout            *Rollout             `tfsdk:"rollout"`
	RebootTrigger      string               `tfsdk:"reboot_trigger"`
	RestoreFrom        string               `tfsdk:"restore_from"`
	RestoreIdentity    string               `tfsdk:"restore_identity"`
	RestoreKeepACLs    bool                 `tfsdk:"restore_keep_acls"`
}

// The parts of a configuration.
type (
	// Local is a cluster on this machine.
	Local struct {
		Directory string `tfsdk:"directory"`
	}
	// SSH holds the settings shared by all SSH machines.
	SSH struct {
		User *string `tfsdk:"user"`
		Port int64   `tfsdk:"port"`
	}
	// Node holds the settings of one node.
	Node struct {
		Server         *bool     `tfsdk:"server"` // nil means true
		Voter          bool      `tfsdk:"voter"`
		Address        *string   `tfsdk:"address"`
		ClusterAddress *string   `tfsdk:"cluster_address"`
		Port           *int64    `tfsdk:"port"`
		User           *string   `tfsdk:"user"`
		HostKeys       []string  `tfsdk:"host_keys"`
		InstanceID     *string   `tfsdk:"instance_id"`
		Stores         []Device  `tfsdk:"stores"`
		SideDisk       *Device   `tfsdk:"side_disk"`
		Zone           *string   `tfsdk:"zone"`
		Subnetwork     *string   `tfsdk:"subnetwork"`
		MachineType    *string   `tfsdk:"machine_type"`
		DataDiskType   *string   `tfsdk:"data_disk_type"`
		Image          *string   `tfsdk:"image"`
		RaftLogStore   *LogStore `tfsdk:"raft_logstore"`
		ReplaceStore   *string   `tfsdk:"replace_store"`
		Locality       *string   `tfsdk:"locality"`

		RebootTrigger   *string `tfsdk:"reboot_trigger"`
		RecreateTrigger *string `tfsdk:"recreate_trigger"`
	}
	// Device selects the block device for one disk of a node.
	Device struct {
		Match          *Match `tfsdk:"match"`
		Wipe           *Wipe  `tfsdk:"wipe"`
		AllowEphemeral *bool  `tfsdk:"allow_ephemeral"`
	}
	// Match holds the properties that identify a device.
	Match struct {
		Name        *string `tfsdk:"name"`
		Serial      *string `tfsdk:"serial"`
		WWN         *string `tfsdk:"wwn"`
		ByID        *string `tfsdk:"by_id"`
		SizeBytes   *int64  `tfsdk:"size_bytes"`
		Link        *string `tfsdk:"link"`
		EBSVolumeID *string `tfsdk:"ebs_volume_id"`
		AzureLUN    *int64  `tfsdk:"azure_lun"`
	}
	// Wipe identifies an existing file system that may be destroyed.
	Wipe struct {
		Type string `tfsdk:"type"`
		UUID string `tfsdk:"uuid"`
	}
	// TLS configures how certificates are issued.
	TLS struct {
		Hosts               []string `tfsdk:"hosts"`
		CertificateRotation *string  `tfsdk:"certificate_rotation"`
		CARotation          *string  `tfsdk:"ca_rotation"`
		CACertificates      *string  `tfsdk:"ca_certificates"`
	}
	// Ports are the ports on which every node listens.
	Ports struct {
		Server int64  `tfsdk:"server"`
		HTTP   int64  `tfsdk:"http"`
		HTTPS  *int64 `tfsdk:"https"` // nil in states that lack the attribute
		DNS    *int64 `tfsdk:"dns"`
	}
	// Store is a store that every node has.
	Store struct {
		Disk       Disk     `tfsdk:"disk"`
		FileSystem string   `tfsdk:"filesystem"`
		Attrs      []string `tfsdk:"attrs"`
	}
	// Disk is a disk that every node has.
	Disk struct {
		SizeGB         int64   `tfsdk:"size_gb"`
		Match          *Match  `tfsdk:"match"`
		Wipe           *Wipe   `tfsdk:"wipe"`
		AllowEphemeral *bool   `tfsdk:"allow_ephemeral"`
		Type           *string `tfsdk:"type"`
		IOPS           *int64  `tfsdk:"iops"`
		Throughput     *int64  `tfsdk:"throughput"`
	}
	// Failover configures what a log does while its disk hangs.
	Failover struct {
		Mode string `tfsdk:"mode"` // empty if it is omitted
	}
	// Backup configures scheduled backups.
	Backup struct {
		Destination     string   `tfsdk:"destination"`
		Interval        string   `tfsdk:"interval"`
		RetainCount     int64    `tfsdk:"retain_count"`
		RetainAge       *string  `tfsdk:"retain_age"`
		CredentialsFile *string  `tfsdk:"credentials_file"`
		Recipients      []string `tfsdk:"recipients"`
		// AllowUnencrypted only silences a warning of Terraform's plan.
		AllowUnencrypted *bool `tfsdk:"allow_unencrypted"`
	}
	// Log configures the engines' logging.
	Log struct {
		Level     string     `tfsdk:"level"`
		Buffering *Buffering `tfsdk:"buffering"`
	}
	// Buffering configures buffered log files.
	Buffering struct {
		MaxStaleness     string `tfsdk:"max_staleness"`
		FlushTriggerSize string `tfsdk:"flush_trigger_size"`
		MaxBufferSize    string `tfsdk:"max_buffer_size"`
	}
	// Rollout configures how changes reach the servers.
	Rollout struct {
		KeepLevel      bool    `tfsdk:"keep_level"`
		AllowRestarts  *bool   `tfsdk:"allow_restarts"` // nil means true
		MinHealthyTime *string `tfsdk:"min_healthy_time"`
	}
	// Server has Consul's rules for leaving.
	Server struct {
		LeaveOnTerminate     bool `tfsdk:"leave_on_terminate"`
		SkipLeaveOnInterrupt bool `tfsdk:"skip_leave_on_interrupt"`
		RejoinAfterLeave     bool `tfsdk:"rejoin_after_leave"`
	}
	// GCE holds the settings shared by all Compute Engine machines.
	GCE struct {
		Project          string            `tfsdk:"project"`
		Zones            []string          `tfsdk:"zones"`
		Network          *string           `tfsdk:"network"`
		MachineType      *string           `tfsdk:"machine_type"`
		Image            string            `tfsdk:"image"`
		BootDiskType     *string           `tfsdk:"boot_disk_type"`
		BootDiskGB       *int64            `tfsdk:"boot_disk_gb"`
		KMSKey           *string           `tfsdk:"kms_key"`
		ServiceAccount   *string           `tfsdk:"service_account"`
		Scopes           []string          `tfsdk:"scopes"`
		Labels           map[string]string `tfsdk:"labels"`
		Tags             []string          `tfsdk:"tags"`
		Metadata         map[string]string `tfsdk:"metadata"`
		ResourceTags     map[string]string `tfsdk:"resource_manager_tags"`
		External         bool              `tfsdk:"external_addresses"`
		User             string            `tfsdk:"user"`
		OSLogin          *bool             `tfsdk:"os_login"`
		BlockProjectKeys *bool             `tfsdk:"block_project_ssh_keys"`
		PublicKey        *string           `tfsdk:"public_key"`
		SSHVia           *string           `tfsdk:"ssh_via"`
		SSHRanges        []string          `tfsdk:"ssh_ranges"`
		ClientRanges     []string          `tfsdk:"client_ranges"`
		ClientTags       []string          `tfsdk:"client_tags"`
		DNSRanges        []string          `tfsdk:"dns_ranges"`
		DNSTags          []string          `tfsdk:"dns_tags"`
		DatacenterRanges []string          `tfsdk:"datacenter_ranges"`
		DatacenterTags   []string          `tfsdk:"datacenter_tags"`
		InstanceGroups   []string          `tfsdk:"instance_groups"`
		ByServiceAccount bool              `tfsdk:"firewall_by_service_account"`
		ManageFirewall   *bool             `tfsdk:"manage_firewall"` // nil means true
	}
)

// Client reports whether the node is a client node (server = false).
func (n Node) Client() bool { return n.Server != nil && !*n.Server }

func deref[T any](p *T) T {
	if p == nil {
		var zero T
		return zero
	}
	return *p
}

// nilIfEqual returns a pointer to value, or nil if value equals base.
func nilIfEqual[T comparable](value, base T) *T {
	if value == base {
		return nil
	}
	return &value
}

// Defaults for Compute Engine machines.
const (
	Image = "projects/debian-cloud/global/images/family/debian-12"
	User  = "ops"
)

// HTTPSPort is the default port of the HTTP API over TLS.
const HTTPSPort = 8501

// New returns a configuration with all defaults set, except those of Omitted.
func New() Cluster {
	c := Cluster{
		Ports: Ports{Server: 8300, HTTP: 8500, HTTPS: new(int64(HTTPSPort))}, Stores: make([]Store, 1),
		SideDisk: Disk{SizeGB: spec.MinSideDiskGB}, RaftLogStore: options.RaftLogStore{}.WithDefaults(),
		Log: Log{Level: "info"}, Server: Server{SkipLeaveOnInterrupt: true, RejoinAfterLeave: true}, DeletionProtection: true,
	}
	c.Stores[0].SetDefaults()
	return c
}

// SetDefaults resets s to the defaults.
func (s *Store) SetDefaults() { *s = Store{Disk: Disk{SizeGB: 10}, FileSystem: spec.Ext4} }

// SetDefaults resets n to the defaults.
func (n *Node) SetDefaults() { *n = Node{Voter: true} }

// SetDefaults resets s to the defaults.
func (s *SSH) SetDefaults() { *s = SSH{Port: 22} }

// SetDefaults resets g to the defaults.
func (g *GCE) SetDefaults() { *g = GCE{Image: Image, User: User} }

// SetDefaults resets b to the defaults.
func (b *Backup) SetDefaults() {
	*b = Backup{Interval: options.DefaultBackupInterval, RetainCount: options.DefaultRetainCount}
}

// SetDefaults resets b to the defaults.
func (b *Buffering) SetDefaults() { *b = Buffering(agentapi.DefaultBuffering) }
