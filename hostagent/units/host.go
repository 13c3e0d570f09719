// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// Host is the input for generating a host's files. Node and Systemd are required, and so is Stores except on a client
// node. Other fields have defaults.
type Host struct {
	Node   string
	Binary string // the agent's binary; defaults to DefaultBinary
	Engine string // the engine's binary; defaults to Binary
	Dir    string // the agent's directory; defaults to DefaultDir
	User   string // the engine's user and group; defaults to DefaultUser
	Config string // the engine's configuration; defaults to DefaultConfig
	// LogConfig is the path of the engine's logs.yaml, which is generated if Buffering or LogSinks is set. It defaults
	// to DefaultLogConfig.
	LogConfig string
	Buffering *agentapi.Buffering
	LogSinks  []options.LogSink
	// ObserverKeys are the SSH public keys of the read-only account, which is created with the first key.
	ObserverKeys []string
	// AgentLog is the agent's log file, which is rotated. If it is empty, the agent logs to the journal.
	AgentLog string
	Stores   []Disk
	Side     *Disk
	// Client is set on a client node, whose engine has no stores and keeps its state in ClientDir.
	Client bool
	// ConsulAgent is the agent whose state a client node reads, and whose ports it takes if that has an address.
	ConsulAgent options.ConsulAgent
	// Previous lists former side directories that may still hold the log's newest entries. The engine drains them when
	// it starts.
	Previous []Previous
	// Backup is the engine's backup directory, if any.
	Backup string
	// EngineWanted starts the engine now and at boot. Leaving it unset does not stop a running engine.
	EngineWanted bool
	// Systemd is the version of systemd, at least MinSystemd.
	Systemd int
}

// Disk is a directory of the node.
type Disk struct {
	Path string
	// UUID and FSType identify the file system to mount at Path. Both are empty if Path is on a mount that the agent
	// does not manage.
	UUID, FSType string
}

// Previous is a former side directory that an engine must still drain. Mount is its mount point, or empty if the agent
// does not manage the mount.
type Previous struct{ Path, Mount string }

// Defaults.
const (
	DefaultBinary    = "/usr/local/bin/holdfast"
	DefaultDir       = "/var/lib/holdfast"
	DefaultUser      = "holdfast"
	DefaultConfig    = "/etc/holdfast/engine.json"
	DefaultLogConfig = "/etc/holdfast/logs.yaml"
	DefaultSocket    = runDir + "/agent.sock" // the agent's socket
	ClientDir        = "/var/lib/" + clientState

	// MinSystemd is Debian 12's, the oldest that the units are verified with.
	MinSystemd = 252
	// restartStepsSystemd is the first version that supports RestartSteps.
	restartStepsSystemd = 254
)

// The names of our services.
const (
	AgentUnit  = "holdfast-agent.service"
	EngineUnit = "holdfast-engine.service"
)

const (
	clientState = "holdfast-client" // StateDirectory= of a client's engine
	unitDir     = "/etc/systemd/system/"
	logDir      = "/var/log/holdfast" // LogsDirectory=holdfast
	runDir      = "/run/holdfast"
	marker      = "# Written by holdfast; changes are lost. Use a drop-in.\n"
	fileMode    = fs.FileMode(0o644) // the files hold no secrets, and systemctl cat should work for all users
)

// File is the desired content and mode of a file, which root owns.
type File struct {
	Path string
	Mode fs.FileMode
	Text string
}

// Unit is the desired state of a unit, at boot and now.
type Unit struct {
	Name           string
	Enabled, Start bool
}

// Set is the output of Make: files in the order in which they are written, and units in the order in which they start.
type Set struct {
	Files []File
	Units []Unit
	// User is the engine's user.
	User string
	// optional lists files that an earlier set may have installed.
	optional []string
	// keep lists files of earlier sets that must not be deleted.
	keep []string
	// part marks a partial set, whose plan deletes nothing.
	part bool
}

// Text returns the content of a unit, or "" if the set does not contain it.
func (s Set) Text(unit string) string {
	for _, f := range s.Files {
		if f.Path == unitDir+unit {
			return f.Text
		}
	}
	return ""
}

// withDefaults returns a copy with unset fields set to their defaults.
func (h Host) withDefaults() Host {
	for _, d := range []struct {
		field *string
		value string
	}{
		{&h.Binary, DefaultBinary}, {&h.Dir, DefaultDir}, {&h.User, DefaultUser},
		{&h.Config, DefaultConfig}, {&h.LogConfig, DefaultLogConfig},
	} {
		if *d.field == "" {
			*d.field = d.value
		}
	}
	if h.Engine == "" {
		h.Engine = h.Binary
	}
	return h
}

var (
	userRE = lazyregexp.New(`^[a-z_][a-z0-9_-]{0,30}$`)
	uuidRE = lazyregexp.New(`^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`)
)

// sandboxedDirs lists the directories that the engine's sandbox hides or replaces.
var sandboxedDirs = []string{"/home", "/root", "/run/user", "/tmp", "/var/tmp", "/dev", "/proc", "/sys"}

// fsTypes lists the supported file systems for stores and side disks.
var fsTypes = []string{"ext4", "xfs"}

// validateSelf validates all fields except the disks.
func (h *Host) validateSelf() error {
	if h.Systemd < MinSystemd {
		return bad("systemd", h.Systemd, fmt.Sprintf("older than %d", MinSystemd), "Upgrade the host to Debian 12, Ubuntu 23.04, RHEL 9.2 or later.")
	}
	if err := checkText("node", h.Node); err != nil {
		return err
	}
	if !userRE.MatchString(h.User) || h.User == "root" {
		return bad("user", h.User, "not a valid user for the engine", "Use a name such as holdfast: up to 31 lowercase letters, digits and dashes, and not root.")
	}
	// The order matters: Engine defaults to Binary, and an error must name the field that the user set.
	for _, p := range []struct{ field, path string }{
		{"binary", h.Binary}, {"engine", h.Engine}, {"dir", h.Dir}, {"config", h.Config}, {"log_config", h.LogConfig},
	} {
		if err := cmp.Or(checkPath(p.field, p.path), checkAccessible(p.field, p.path)); err != nil {
			return err
		}
	}
	if h.Backup != "" {
		if err := cmp.Or(checkPath("backup", h.Backup), checkAccessible("backup", h.Backup)); err != nil {
			return err
		}
	}
	if strings.ContainsAny(h.Binary, "\"'\\") {
		return bad("binary", h.Binary, "systemd cannot start a binary with quotes or a backslash in its path", "Install it elsewhere.")
	}
	if h.AgentLog != "" {
		if err := checkPath("agent_log", h.AgentLog); err != nil {
			return err
		}
		if strings.ContainsAny(h.AgentLog, "*?[]{}\"'\\ #") {
			return bad("agent_log", h.AgentLog, "logrotate would interpret it as a pattern or as several paths", "Use letters, digits, dots and dashes.")
		}
	}
	return nil
}

func (h *Host) validate() error {
	if err := h.validateSelf(); err != nil {
		return err
	}
	if len(h.Stores) == 0 && !h.Client {
		return bad("stores", "", "empty", "Give the node a store.")
	}
	if err := checkAccessible("consul_agent.data_dir", h.ConsulAgent.DataDir); err != nil {
		return err
	}
	seen := map[string]string{}
	for _, d := range h.disks() {
		if err := d.validate(); err != nil {
			return err
		}
		for _, key := range []string{d.Path, strings.ToLower(d.UUID)} {
			if other, ok := seen[key]; ok && key != "" {
				return bad(d.field+".path", key, "the same as that of "+other, "Give each store and the side disk its own directory and file system.")
			}
			seen[key] = d.field
		}
	}
	for i, d := range h.Previous {
		field := fmt.Sprintf("previous.%d", i)
		if err := (namedDisk{Disk{Path: d.Path}, field}).validate(); err != nil {
			return err
		}
		if d.Mount != "" {
			if err := checkPath(field+".mount", d.Mount); err != nil {
				return err
			}
		}
	}
	return nil
}

// namedDisk is a disk with its field, for errors.
type namedDisk struct {
	Disk
	field string
}

func (h *Host) disks() []namedDisk {
	var all []namedDisk
	for i, d := range h.Stores {
		all = append(all, namedDisk{d, fmt.Sprintf("stores.%d", i)})
	}
	if h.Side != nil {
		all = append(all, namedDisk{*h.Side, "side_disk"})
	}
	return all
}

// checkAccessible rejects a path that the engine's sandbox hides.
func checkAccessible(field, p string) error {
	for _, dir := range sandboxedDirs {
		if p == dir || strings.HasPrefix(p, dir+"/") {
			return bad(field, p, "below "+dir+", which the engine's service cannot access", "Use another location, such as /mnt, /srv, /etc or /usr/local.")
		}
	}
	return nil
}

func (d namedDisk) validate() error {
	if err := checkPath(d.field+".path", d.Path); err != nil {
		return err
	}
	if err := checkAccessible(d.field+".path", d.Path); err != nil {
		return err
	}
	switch {
	case d.UUID == "" && d.FSType == "":
		return nil
	case !uuidRE.MatchString(d.UUID):
		return bad(d.field+".uuid", d.UUID, "not the UUID of a file system", "Find it with `holdfast devices`.")
	case !slices.Contains(fsTypes, d.FSType):
		return bad(d.field+".fstype", d.FSType, "not a supported file system for a log", "Use one of "+strings.Join(fsTypes, ", ")+".")
	}
	return nil
}

// MakeAgent returns the partial set that an agent needs before it has a spec: its unit and the engine's user. It uses
// only Node, Binary, Dir, User, AgentLog and Systemd. An error is an *problem.Cause.
func MakeAgent(h Host) (Set, error) {
	h = h.withDefaults()
	if err := h.validateSelf(); err != nil {
		return Set{}, err
	}
	set := MakeUser(h)
	set.Files = append(set.Files, File{Path: unitDir + AgentUnit, Mode: fileMode, Text: marker + agent(&h)})
	set.Units = []Unit{{Name: AgentUnit, Enabled: true, Start: true}}
	return set, nil
}

// MakeUser returns the partial set that creates the engine's user and the socket's directory. It does not validate h.
func MakeUser(h Host) Set {
	h = h.withDefaults()
	return Set{
		Files: []File{
			{Path: sysusersPath, Mode: fileMode, Text: marker + sysusers(&h)},
			{Path: tmpfilesPath, Mode: fileMode, Text: marker + tmpfiles()},
		},
		User: h.User, part: true,
	}
}

// Make generates the files and units of a host. An error is an *problem.Cause.
func Make(h Host) (Set, error) {
	h = h.withDefaults()
	if err := h.validate(); err != nil {
		return Set{}, err
	}
	set := Set{User: h.User, optional: []string{logrotatePath, h.LogConfig, previousPath, observerUserPath, observerKeysPath}}
	add := func(path, text string) {
		set.Files = append(set.Files, File{Path: path, Mode: fileMode, Text: marker + text})
	}
	add(sysusersPath, sysusers(&h))
	add(tmpfilesPath, tmpfiles())
	add(sysctlPath, sysctl())
	add(journaldPath, journald())
	if len(h.ObserverKeys) > 0 {
		add(observerUserPath, observerUser())
		add(observerKeysPath, observerKeys(&h))
	}
	if h.AgentLog != "" {
		add(logrotatePath, logrotate(&h))
	}
	if h.Buffering != nil || len(h.LogSinks) > 0 {
		text, err := logsYAML(&h)
		if err != nil {
			return Set{}, err
		}
		add(h.LogConfig, text)
	}
	// Start the agent first, so that it can report a missing disk.
	add(unitDir+AgentUnit, agent(&h))
	set.Units = append(set.Units, Unit{Name: AgentUnit, Enabled: true, Start: true})
	for _, d := range h.disks() {
		if d.UUID != "" {
			name := MountName(d.Path)
			add(unitDir+name, mount(d.Disk))
			set.Units = append(set.Units, Unit{Name: name, Enabled: true, Start: true})
		}
	}
	add(unitDir+EngineUnit, engine(&h))
	if len(h.Previous) > 0 {
		add(previousPath, previous(&h))
	}
	for _, d := range h.Previous {
		if d.Mount != "" {
			set.keep = append(set.keep, unitDir+MountName(d.Mount))
		}
	}
	set.Units = append(set.Units, Unit{Name: EngineUnit, Enabled: h.EngineWanted, Start: h.EngineWanted})
	return set, nil
}

// Nothing returns the set of a host that is no longer a node. Its plan disables our units and deletes our files,
// whichever set installed them. The agent's unit is included only if agent is set, so that a caller can remove it last.
func Nothing(agent bool) Set {
	set := Set{User: DefaultUser, optional: []string{
		sysusersPath, tmpfilesPath, sysctlPath, journaldPath, logrotatePath, DefaultLogConfig, unitDir + EngineUnit, previousPath,
		observerUserPath, observerKeysPath,
	}}
	if agent {
		set.optional = append(set.optional, unitDir+AgentUnit)
	}
	return set
}
