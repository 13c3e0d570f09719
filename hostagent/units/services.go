// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

import (
	"fmt"
	"strings"
)

// unitText builds the text of a unit from sections, directives and comments.
type unitText struct{ b strings.Builder }

func (u *unitText) section(name string) {
	if u.b.Len() > 0 {
		u.b.WriteByte('\n')
	}
	fmt.Fprintf(&u.b, "[%s]\n", name)
}

// comment writes a comment. Installed files are compared in full, so after an upgrade a reworded comment rewrites its file
// and reports that the unit needs a restart. Reword one only in a release that also changes a directive of that file.
func (u *unitText) comment(text string) {
	for l := range strings.Lines(text) {
		fmt.Fprintf(&u.b, "# %s\n", strings.TrimRight(l, "\n"))
	}
}

// set writes a directive; value is quoted by the caller.
func (u *unitText) set(name, value string) { fmt.Fprintf(&u.b, "%s=%s\n", name, value) }

func (u *unitText) words(name string, values []string) {
	if len(values) > 0 {
		u.set(name, strings.Join(values, " "))
	}
}

// Exit codes of holdfast engine. 0 is a requested stop, 1 a failure and 2 a usage error. exitConfig is EX_CONFIG from
// sysexits, for a rejected configuration.
const (
	exitUsage  = 2
	exitConfig = 78
)

// engine returns the engine's unit.
func engine(h *Host) string {
	var u unitText
	u.section("Unit")
	u.set("Description", "Holdfast engine of node "+line(h.Node))
	u.set("Wants", "network-online.target")
	u.set("After", "network-online.target")
	if len(h.Stores) > 0 {
		u.comment("The engine must not start while a store is unmounted, or it could create an empty one.")
	}
	var stores []string
	for _, d := range h.Stores {
		stores = append(stores, word(d.Path))
	}
	u.words("RequiresMountsFor", stores)
	if h.Side != nil && h.Side.UUID != "" {
		u.comment("Wait for the side disk, but do not require it: the engine serves without it, and reports that.")
		u.set("Wants", MountName(h.Side.Path))
		u.set("After", MountName(h.Side.Path))
	}
	if h.ConsulAgent.Running() {
		u.comment("At boot, Consul's agent starts only when its ports are redirected.")
		u.set("Before", "consul.service")
	}
	u.comment("Restart without a limit: a disk may be unavailable for an hour and then return.")
	u.set("StartLimitIntervalSec", "0")

	u.section("Service")
	u.set("Type", "exec")
	u.set("User", h.User)
	u.set("Group", h.User)
	// logs.yaml is named in the configuration file rather than here, so that the engine can reload it without a
	// restart.
	u.words("ExecStart", []string{word(h.Engine), "engine", "-config-file", argument(h.Config)})
	if h.ConsulAgent.Running() {
		u.comment("A failure leaves the node running, which then reports that its machine is not prepared.")
		u.words("ExecStartPost", []string{"+-" + word(h.Binary), "redirect", "-config-file", argument(h.Config)})
	}
	if h.Engine != h.Binary {
		u.comment("After an upgrade, a manual restart uses the new binary, and a restart after a crash uses the old one.")
		u.words("ExecStopPost", []string{"+-" + word(h.Binary), "agent", "upgrade-engine"})
	}
	u.set("ExecReload", "/bin/kill -HUP $MAINPID")
	u.comment("Status 0 is a requested stop or leave. 2 and 78 mean an invalid command line or\nconfiguration, which a restart does not fix. Any other exit causes a restart, including\nSIGKILL and a store that is locked by a previous process that is blocked on a disk.")
	u.set("Restart", "on-failure")
	u.set("RestartPreventExitStatus", fmt.Sprintf("%d %d", exitUsage, exitConfig))
	u.comment("systemd treats these signals as clean exits. For the engine they are failures: a reload\nbefore it handles SIGHUP, or the loss of the process that reads its output.")
	u.set("RestartForceExitStatus", "SIGHUP SIGPIPE")
	if h.Systemd >= restartStepsSystemd {
		u.set("RestartSec", "1s")
		u.set("RestartSteps", "5")
		u.set("RestartMaxDelaySec", "30s")
	} else {
		u.comment("RestartSteps needs systemd 254.")
		u.set("RestartSec", "5s")
	}
	u.comment("The engine stops within 10 s unless a disk hangs, in which case it must be killed.")
	u.set("TimeoutStopSec", "15s")
	u.set("KillMode", "mixed")
	u.set("OOMScoreAdjust", "-900")
	u.set("LimitNOFILE", "65536")
	u.comment("The engine locks its binary in memory and is never swapped, so it serves while the boot disk stalls.")
	u.set("LimitMEMLOCK", "256M")
	u.set("MemorySwapMax", "0")
	u.comment("A core dump would contain all keys, and could fill the disk.")
	u.set("LimitCORE", "0")
	u.set("IOAccounting", "yes")
	u.set("MemoryAccounting", "yes")
	u.set("CPUAccounting", "yes")
	u.set("LogRateLimitIntervalSec", "30s")
	u.set("LogRateLimitBurst", "20000")
	u.set("SyslogIdentifier", "holdfast-engine")
	u.set("LogsDirectory", "holdfast")
	u.set("LogsDirectoryMode", "0700")
	if h.Client {
		u.set("StateDirectory", clientState)
		u.set("StateDirectoryMode", "0700")
	}
	u.set("UMask", "0077")
	harden(&u, h)

	u.section("Install")
	u.set("WantedBy", "multi-user.target")
	return u.b.String()
}

// previousPath is our drop-in for previous side directories. Being separate, it can be added and removed without
// changing the unit that a running engine was started with.
const previousPath = unitDir + EngineUnit + ".d/50-holdfast-previous.conf"

// previous returns the drop-in that gives the engine access to side directories that are not drained yet.
func previous(h *Host) string {
	var u unitText
	u.comment("Until an engine has drained them: it does not start where it cannot.")
	u.section("Unit")
	var writable []string
	for _, d := range h.Previous {
		if d.Mount != "" {
			u.set("Wants", MountName(d.Mount))
			u.set("After", MountName(d.Mount))
		}
		writable = append(writable, optional(d.Path))
	}
	u.section("Service")
	u.words("ReadWritePaths", writable)
	return u.b.String()
}

// optional quotes a path with the "-" prefix, which allows it to be missing.
func optional(path string) string { return `"-` + strings.TrimPrefix(word(path), `"`) }

// systemSecrets are the usual places of a machine's own credentials, each of which may be missing.
var systemSecrets = strings.Fields("-/etc/shadow -/etc/shadow- -/etc/gshadow -/etc/gshadow- -/etc/ssh -/etc/ssl/private -/var/backups")

// harden adds the engine's sandbox. ProcSubset is not restricted, because the engine reads its mounts, locks and cgroup
// from /proc and /sys.
func harden(u *unitText, h *Host) {
	u.comment("The file system is read-only, except for these paths.")
	u.set("ProtectSystem", "strict")
	var writable []string
	for _, d := range h.Stores {
		writable = append(writable, word(d.Path))
	}
	if h.Side != nil {
		writable = append(writable, optional(h.Side.Path))
	}
	if h.Backup != "" {
		writable = append(writable, optional(h.Backup)) // an unmanaged disk; the engine runs without it
	}
	u.words("ReadWritePaths", writable)
	capabilities, families := "", "AF_INET AF_INET6 AF_UNIX"
	if h.ConsulAgent.DataDir != "" {
		u.comment("Only its own user may read the files that Consul's agent creates, so the engine needs a capability\nto read any file. These paths stay hidden.")
		u.words("InaccessiblePaths", append([]string{optional(h.Dir)}, systemSecrets...))
		capabilities = "CAP_DAC_READ_SEARCH"
	}
	if h.ConsulAgent.Running() {
		families += " AF_NETLINK" // to list the connections that bypass the node
	}
	for _, d := range []struct{ name, value string }{
		{"NoNewPrivileges", "yes"},
		{"CapabilityBoundingSet", capabilities},
		{"AmbientCapabilities", capabilities},
		{"ProtectHome", "yes"},
		{"PrivateTmp", "yes"},
		{"PrivateDevices", "yes"},
		{"ProtectKernelTunables", "yes"},
		{"ProtectKernelModules", "yes"},
		{"ProtectKernelLogs", "yes"},
		{"ProtectControlGroups", "yes"},
		{"ProtectClock", "yes"},
		{"ProtectHostname", "yes"},
		{"ProtectProc", "invisible"},
		{"RestrictNamespaces", "yes"},
		{"RestrictRealtime", "yes"},
		{"RestrictSUIDSGID", "yes"},
		{"LockPersonality", "yes"},
		{"MemoryDenyWriteExecute", "yes"},
		{"RemoveIPC", "yes"},
		{"RestrictAddressFamilies", families},
		{"SystemCallArchitectures", "native"},
		{"SystemCallFilter", "@system-service"},
		{"SystemCallErrorNumber", "EPERM"},
	} {
		u.set(d.name, d.value)
	}
}

// agent returns the host agent's unit. The agent mounts, formats and runs provisioning steps, which would inherit any
// restriction. It therefore runs as unrestricted root in the host's mount namespace.
func agent(h *Host) string {
	var u unitText
	u.section("Unit")
	u.set("Description", "Holdfast host agent of node "+line(h.Node))
	u.set("StartLimitIntervalSec", "0")

	u.section("Service")
	u.set("Type", "exec")
	args := []string{word(h.Binary), "agent", "-systemd", "-dir", argument(h.Dir), "-socket", argument(DefaultSocket)}
	if h.AgentLog != "" {
		args = append(args, "-log-file", argument(h.AgentLog))
	}
	u.words("ExecStart", args)
	u.set("Restart", "always")
	u.set("RestartSec", "1s")
	u.set("RestartPreventExitStatus", fmt.Sprint(exitUsage))
	u.comment("Whatever lives beside the agent in its cgroup outlives it, an engine above all.")
	u.set("KillMode", "process")
	u.set("OOMPolicy", "continue")
	u.set("OOMScoreAdjust", "-500")
	u.set("LimitNOFILE", "65536")
	u.set("LimitCORE", "0")
	u.set("SyslogIdentifier", "holdfast-agent")
	u.comment("For the directories above mount points, which an engine has to pass, and for what\nprovisioning steps make. The agent's own files name their modes.")
	u.set("UMask", "0022")

	u.section("Install")
	u.set("WantedBy", "multi-user.target")
	return u.b.String()
}
