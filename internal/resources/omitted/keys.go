// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package omitted

import (
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

// A Key is a nested key whose absence weakens security.
type Key struct {
	// Path omits the indexes of lists. The key applies to every resource that has this path.
	Path string
	// what is the warning's summary, effect is the result of the absence, and explicit is how to ask for that result.
	what, effect, explicit string
	// matters reports whether the absence has that effect in the key's object. Nil means always.
	matters func(object) bool
	// onChange limits the warning to plans that add or edit the object. It is for keys whose default is the usual choice.
	// Besides, adding a key to a provisioning step only to silence a warning would run the step again.
	onChange bool
}

// Keys lists all such keys. provider.TestNestedKeysAreClassified requires a reason for each key that is not listed.
var Keys = []Key{{
	Path:     "backup.recipients",
	what:     "Backups are not encrypted",
	effect:   "anyone who can read the destination can read all data and ACL tokens",
	explicit: "allow_unencrypted = true",
	matters:  func(o object) bool { return !o.mayBeTrue("allow_unencrypted") },
}, {
	Path:     "limits.server_checks",
	what:     "Servers run any health check",
	effect:   "a client that may register a check can send requests from a server",
	explicit: `server_checks = "all"`,
	onChange: true,
}, {
	Path:     "limits.request_limits.mode",
	what:     "Rate limits are not enforced",
	effect:   "the rates have no effect",
	explicit: `mode = "disabled"`,
}, {
	Path:     "gce.scopes",
	what:     "Machines have all permissions of the default service account",
	effect:   "no scope restricts that account, which is often an editor of the project",
	explicit: `scopes = ["cloud-platform"]`,
	matters: func(o object) bool {
		account := machines.Account(o.text("service_account"))
		return account == machines.DefaultAccount || strings.HasSuffix(account, "-compute@developer.gserviceaccount.com")
	},
}, {
	Path:     "log_sinks.channels",
	what:     "A log sink is not an audit log",
	effect:   "the sink receives the whole log, and log.level can suppress its audit events",
	explicit: `channels = "all"`,
	onChange: true,
}, {
	Path:     "provision.shell.user",
	what:     "A provisioning step runs as root",
	effect:   "the commands run as root",
	explicit: `user = "root"`,
	onChange: true,
}, {
	Path:     "provision.file.mode",
	what:     "A provisioned file is readable by all users",
	effect:   "the file has mode 0644",
	explicit: `mode = "0644"`,
	matters:  func(o object) bool { return !o.has("secret_vars") },
	onChange: true,
}, {
	Path:     "provision.only",
	what:     "A step with secrets runs on every node",
	effect:   "the step uses its secrets on all servers and client nodes",
	explicit: "except = []",
	matters: func(o object) bool {
		return !o.has("except") && (objectOf(o["file"]).has("secret_vars") || objectOf(o["shell"]).has("secret_env"))
	},
	onChange: true,
}}
