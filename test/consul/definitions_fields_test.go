// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A choice is one value of one field. In its text, <id> stands for the name of the trial, and <tcp> and the like for the targets
// of its check.
type choice struct {
	part      string // node, service, check, or shape for the way in which they are written
	name, key string // in a request, and in a file; empty if the field does not exist there
	value     any
}

func (c choice) field() string  { return c.part + "." + c.name }
func (c choice) String() string { return c.field() + "=" + encode(c.value) }

// decidesKind reports whether a field often conflicts with others of its sort.
func (c choice) decidesKind() bool {
	return c.hasTarget() || c.part == "check" && slices.Contains([]string{
		"TTL", "Interval", "AliasNode", "AliasService", "DockerContainerID", "FailuresBeforeWarning", "FailuresBeforeCritical",
	}, c.name)
}

func (c choice) hasTarget() bool {
	return c.part == "check" && slices.Contains([]string{"HTTP", "TCP", "UDP", "GRPC", "H2PING", "Args", "ScriptArgs", "OSService"}, c.name)
}

type object = map[string]any

func choices(part, name, key string, values ...any) (all []choice) {
	for _, v := range values {
		all = append(all, choice{part, name, key, v})
	}
	return all
}

// serviceChoices are the fields of a service in all three forms.
var serviceChoices = slices.Concat(
	choices("service", "ID", "id", "<id>-Own", "consul", "<id>"+strings.Repeat("x", 300)),
	choices("service", "Tags", "tags", []any{"a", "a", "", "b c"}),
	choices("service", "Address", "address", "192.0.2.1", "2001:db8::1", "web.example", "0.0.0.0"),
	choices("service", "TaggedAddresses", "tagged_addresses", object{"lan": object{"address": "192.0.2.2", "port": 81}}),
	choices("service", "Meta", "meta", object{"a_b": "c"}),
	choices("service", "Port", "port", 80, -1, 70000),
	choices("service", "SocketPath", "socket_path", "/run/web.sock"),
	choices("service", "Weights", "weights", object{"passing": 3}, object{"passing": 2, "warning": 0}, object{"passing": -1}),
	choices("service", "EnableTagOverride", "enable_tag_override", true),
	choices("service", "Locality", "locality", object{"region": "r", "zone": "z"}),
	choices("service", "Kind", "kind", "", "typical", "ingress-gateway"),
	choices("service", "Connect", "connect", object{}),
	choices("service", "Proxy", "proxy", object{}, object{"Config": object{"a": "b"}}),
)

// agentChoices are the fields of the definitions that a node runs.
var agentChoices = slices.Concat(
	serviceChoices,
	choices("service", "Token", "token", rootToken),
	choices("service", "Connect", "connect", object{"sidecar_service": object{"port": 1, "check": object{"ttl": "1h"}}}),
	choices("shape", "Place", "Place", "in a list", "next to a list", "twice", "in two spellings", "separate", "of the node", "unnamed"),
	choices("shape", "Format", "Format", "other"), // names in lower case in a request, and JSON in a file
	choices("check", "CheckID", "id", "<id>-own", "serfHealth"),
	choices("check", "Name", "name", "<id> named"),
	choices("check", "Notes", "notes", "notes"),
	choices("check", "ServiceID", "service_id", "<id>", "other"),
	choices("check", "Token", "token", rootToken),
	choices("check", "Status", "status", "passing", "unknown"),
	choices("check", "TTL", "ttl", "1h", "0s", "-1s"),
	choices("check", "Interval", "interval", "1s", "900ms", 1e9, "-1s"),
	choices("check", "Timeout", "timeout", "20s", "-1s"),
	choices("check", "HTTP", "http", "http://<http>/health"),
	choices("check", "Method", "method", "POST"),
	choices("check", "Header", "header", object{"X-Test": []any{"a"}}, object{"User-Agent": []any{"own"}, "Accept": []any{"a/b"}}),
	choices("check", "Body", "body", "body"),
	choices("check", "DisableRedirects", "disable_redirects", true),
	choices("check", "TLSServerName", "tls_server_name", "web.example"),
	choices("check", "TLSSkipVerify", "tls_skip_verify", true),
	choices("check", "tls_skip_verify", "", false),
	choices("check", "TCP", "tcp", "<tcp>"),
	choices("check", "TCPUseTLS", "tcp_use_tls", true),
	choices("check", "UDP", "udp", "<udp>"),
	choices("check", "GRPC", "grpc", "<grpc>/web"),
	choices("check", "GRPCUseTLS", "grpc_use_tls", true),
	choices("check", "H2PING", "h2ping", "<h2ping>"),
	choices("check", "H2PingUseTLS", "h2ping_use_tls", true, false),
	choices("check", "Args", "args", []any{"touch", "<script>/args"}),
	choices("check", "ScriptArgs", "scriptargs", []any{"touch", "<script>/scriptargs"}),
	choices("check", "Shell", "shell", "/bin/sh"),
	choices("check", "DockerContainerID", "docker_container_id", "container"),
	choices("check", "OSService", "os_service", "unit"),
	choices("check", "AliasNode", "alias_node", "n1"),
	choices("check", "AliasService", "alias_service", "other"),
	choices("check", "ProxyHTTP", "", "http://<http>/proxy"),
	choices("check", "ProxyGRPC", "", "<grpc>/proxy"),
	choices("check", "OutputMaxSize", "output_max_size", 100, 100000, -1),
	choices("check", "SuccessBeforePassing", "success_before_passing", 2, -1),
	choices("check", "FailuresBeforeWarning", "failures_before_warning", 2, -2),
	choices("check", "FailuresBeforeCritical", "failures_before_critical", 3, -1),
	choices("check", "DeregisterCriticalServiceAfter", "deregister_critical_service_after", "1h", "-1s"),
)

// catalogChoices are the fields of /v1/catalog/register. Nothing runs its checks.
var catalogChoices = slices.Concat(
	serviceChoices,
	choices("node", "ID", "", "<uuid>"),
	choices("node", "Datacenter", "", "dc1"),
	choices("node", "TaggedAddresses", "", object{"wan": "192.0.2.3"}),
	choices("node", "NodeMeta", "", object{"external-node": "true"}),
	choices("node", "Locality", "", object{"Region": "r"}),
	choices("node", "SkipNodeUpdate", "", true),
	choices("node", "WriteRequest", "", object{"Token": ""}),
	choices("node", "ModifyIndex", "", 7),
	choices("shape", "Place", "", "in a list", "next to a list", "twice"),
	choices("shape", "Format", "", "other"),
	choices("check", "Node", "", "<id>", "other"),
	choices("check", "CheckID", "", "own"),
	choices("check", "Status", "", "passing", "unknown"),
	choices("check", "Notes", "", "notes"),
	choices("check", "Output", "", "output"),
	choices("check", "ServiceID", "", "<id>"),
	choices("check", "ServiceName", "", "other"),
	choices("check", "ServiceTags", "", []any{"other"}),
	choices("check", "Type", "", "own"),
	choices("check", "Interval", "", "soon"),
	choices("check", "Timeout", "", "1s"),
	choices("check", "ExposedPort", "", 1),
	choices("check", "Definition", "",
		object{"HTTP": "http://web.example", "TCP": "web.example:1", "Interval": "1s"}, object{"H2PING": "web.example:1", "Interval": "1s"},
		object{"ScriptArgs": []any{"true"}, "Interval": "1s"}, object{"AliasNode": "n1"}, object{"TTL": 1e9}),
)

// A trial is a service and a check with some choices, and what else they need to be valid.
type trial struct {
	id      string
	choices []choice
	targets [2]*targets // by side
}

func (tr *trial) String() string {
	return fmt.Sprint(tr.choices)
}

// value returns the value of a field, or nil.
func (tr *trial) value(field string) any {
	for _, c := range tr.choices {
		if c.field() == field {
			return c.value
		}
	}
	return nil
}

// complete adds what the choices need in a check that a node runs.
func (tr *trial) complete() {
	if tr.value("check.FailuresBeforeWarning") == nil && tr.value("check.FailuresBeforeCritical") == -1 {
		tr.choices = append(tr.choices, choice{"check", "FailuresBeforeWarning", "failures_before_warning", -2})
	}
	if tr.value("check.FailuresBeforeWarning") == 2 && tr.value("check.FailuresBeforeCritical") == nil {
		tr.choices = append(tr.choices, choice{"check", "FailuresBeforeCritical", "failures_before_critical", 3})
	}
	hasInterval := tr.value("check.Interval") != nil
	switch {
	case slices.ContainsFunc(tr.choices, choice.hasTarget):
		if !hasInterval {
			tr.choices = append(tr.choices, choice{"check", "Interval", "interval", "1s"})
		}
	case tr.value("check.TTL") == "1h" || tr.value("check.AliasNode") != nil || tr.value("check.AliasService") != nil:
	case tr.value("check.TTL") == nil && (!hasInterval || tr.value("check.Interval") == "-1s"):
		tr.choices = append(tr.choices, choice{"check", "TTL", "ttl", "1h"})
	default:
		tr.choices = append(tr.choices, choice{"check", "TCP", "tcp", "<tcp>"})
		tr.complete()
	}
}

// part returns the fields of a part, under their names in a file or a request.
func (tr *trial) part(part string, inFile bool) object {
	all := object{}
	for _, c := range tr.choices {
		if c.part == part && inFile {
			all[c.key] = c.value
		} else if c.part == part {
			all[c.name] = c.value
		}
	}
	return all
}

// definitions returns the service, and the check unless it is a part of the service.
func (tr *trial) definitions(inFile bool) (service, check object) {
	service, check = tr.part("service", inFile), tr.part("check", inFile)
	service["name"] = "<id>"
	id, serviceID := "CheckID", "ServiceID"
	if inFile {
		id, serviceID = "id", "service_id"
	}
	place := tr.value("shape.Place")
	sibling := object{"ttl": "2h", "notes": "sibling"}
	switch place {
	case nil:
		service["check"] = check
	case "in a list":
		service["checks"] = []any{sibling, check}
	case "next to a list":
		service["check"], service["checks"] = check, []any{sibling}
	case "twice":
		check[id], sibling[id] = "<id>-twice", "<id>-twice"
		service["checks"] = []any{sibling, check}
	case "in two spellings":
		check[id], sibling[id] = "<id>-twice", "<id>-TWICE"
		service["checks"] = []any{sibling, check}
	default:
		if own, set := check[id]; set || place == "unnamed" {
			delete(check, id)
			check["id"] = firstSet(own, "<id>-check")
		}
		if tr.value("check.Name") == nil && place != "unnamed" {
			check["name"] = "<id>-check"
		}
		if place == "separate" {
			check[serviceID] = firstSet(tr.value("service.ID"), "<id>")
		}
		return service, check
	}
	return service, nil
}

func firstSet(value, otherwise any) any {
	if value == nil {
		return otherwise
	}
	return value
}

// registration returns the body for the catalog.
func (tr *trial) registration() object {
	node, service, check := tr.part("node", false), tr.part("service", false), tr.part("check", false)
	node["Node"], node["Address"], node["Service"] = "<id>", "192.0.2.9", service
	service["Service"], check["Name"] = "<id>", "check"
	switch tr.value("shape.Place") {
	case "in a list":
		node["Checks"] = []any{check}
	case "next to a list":
		node["Check"], node["Checks"] = check, []any{object{"Name": "sibling"}}
	case "twice":
		node["Checks"] = []any{object{"Name": "check", "Notes": "sibling"}, check}
	default:
		node["Check"] = check
	}
	return node
}

// body returns the text of a request.
func (tr *trial) body(definition object) string {
	if tr.value("shape.Format") == nil {
		return encode(definition)
	}
	lower := object{}
	for name, value := range definition {
		lower[strings.ToLower(name)] = value
	}
	return encode(lower)
}

// toHCL encodes a value. Objects in an object become blocks.
func toHCL(value any) string {
	var text strings.Builder
	switch v := value.(type) {
	case object:
		text.WriteString("{\n")
		for _, name := range slices.Sorted(maps.Keys(v)) {
			separator := " = "
			if _, block := v[name].(object); block {
				separator = " "
			}
			text.WriteString(encode(name) + separator + toHCL(v[name]) + "\n")
		}
		text.WriteString("}")
	case []any:
		text.WriteString("[")
		for _, element := range v {
			text.WriteString(toHCL(element) + ", ")
		}
		text.WriteString("]")
	default:
		return encode(v)
	}
	return text.String()
}
