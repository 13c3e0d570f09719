// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package profile

// A Trait is one respect in which the profiles differ. Its row in Table describes it.
type Trait int

// The traits.
const (
	AgentIsEngine Trait = iota
	AcceptsExposure
	AnnouncesStart
	ConsulVariables
	ConsulFlags
	ConsulVersion
	NoPrompts
	WatchOnce
	traits
)

// A Row describes a trait in Markdown.
type Row struct{ Subject, Holdfast, Consul string }

// Table has the row of every trait.
var Table = [traits]Row{
	AgentIsEngine: {
		"`agent`", "Runs the host agent",
		"Runs an engine with [Consul's defaults](configuration.md#consul-configuration-files), which `validate` also uses",
	},
	AcceptsExposure: {
		"Listeners without TLS beyond loopback", "Need `allow_plaintext`. An `acl` block needs TLS on such a server port",
		"Are [accepted and reported](#listeners-without-tls) if the configuration calls for them",
	},
	AnnouncesStart:  {"A started engine", "Logs its addresses", "Also logs `Consul agent running!`, which test libraries wait for"},
	ConsulVariables: {"Environment variables", "`HOLDFAST_HTTP_ADDR` and the like", "`CONSUL_HTTP_ADDR` and the like take precedence"},
	ConsulFlags:     {"Flags", "No flag of a client command takes a token itself", "Also `-token` and `-format`"},
	ConsulVersion:   {"The version", "Holdfast's", "The release of Consul whose API is implemented"},
	NoPrompts:       {"Deletions that Consul also has", "Prompt on a terminal", "Do not prompt, except to delete all keys"},
	WatchOnce:       {"`watch` without a command", "Prints every change", "Prints once and exits"},
}
