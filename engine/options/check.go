// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/bytesize"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/remotedc"
)

// A format is a kind of string.
type format struct {
	valid      func(string) bool
	what, next string
}

// formats are the values of the tag "is".
var formats = map[string]format{
	"label": {lazyregexp.New(`^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$`).MatchString,
		"a name", "Use up to 63 lowercase letters, digits, dashes and underscores, with a letter or digit at both ends."},
	"sink": {lazyregexp.New(`^[a-z0-9][a-z0-9_-]{0,39}$`).MatchString,
		"a name", "Use up to 40 lowercase letters, digits, dashes and underscores."},
	"metric": {lazyregexp.New(`^[a-zA-Z_][a-zA-Z0-9_.-]{0,127}$`).MatchString,
		"a prefix for metrics", "Use letters, digits, dots, dashes and underscores, starting with a letter."},
	"rule": {func(v string) bool { return strings.HasPrefix(v, "+") || strings.HasPrefix(v, "-") },
		"a filter rule", "Start it with + to include metrics, or with - to exclude them."},
	"domain": {func(v string) bool { return len(v) <= 253 && hostRE.MatchString(strings.TrimSuffix(v, ".")) },
		"a domain", "Use a DNS name, such as consul or kv.internal."},
	"duration": {func(v string) bool { d, err := time.ParseDuration(v); return err == nil && d > 0 },
		"a positive duration", "Use a number and a unit, such as 30s or 5m."},
	"ttl":      {isTTL, "a duration", "Use a number and a unit, such as 0s or 30s."},
	"recursor": {isRecursor, "the address of a DNS server", "Use a host with an optional port, such as 10.0.0.2 or 10.0.0.2:53."},
	"size": {func(v string) bool { _, err := bytesize.Parse(v); return err == nil },
		"a size", "Use a number and a unit, such as 10MiB."},
	"memory":   {sizeFrom(128 << 20), "a size of at least 128MiB", "Use a number and a unit, such as 4GiB."},
	"quota":    {sizeFrom(1 << 20), "a size of at least 1MiB", "Use a number and a unit, such as 2GiB."},
	"listen":   {func(v string) bool { return net.ParseIP(v) != nil }, "an IP address", "Use an address that every machine has, such as 127.0.0.1 or 0.0.0.0."},
	"locality": {isLocality, "a list of KEY=VALUE pairs", "Use a value such as region=us-east4."},
	"unicast":  {isUnicast, "a unicast IP address", "Use an address such as 10.0.0.200."},
	"hostname": {func(v string) bool { return CheckHost(v) == nil }, "a host name", "Use a name such as kv.example.com, without a port or a trailing dot."},
	"hostport": {isHostPort, "host:port", "Use a host and a port, such as 10.1.0.1:8501."},
	"receiver": {isReceiver, "host:port", "Use a host and a port, such as 127.0.0.1:8125."},
	"agent":    {isAgentAddress, "an IPv4 address with a port", "Use the address on which Consul's agent listens, such as 127.0.0.1:8500."},
	"path":     {IsCleanPath, "a clean absolute path", "Start it with /, and omit . and .. elements."},
	"datagrams": {func(v string) bool { return isReceiver(v) || strings.HasPrefix(v, "unix:///") },
		"host:port or a socket", "Use a value such as 127.0.0.1:8125 or unix:///var/run/datadog/dsd.socket."},
	"tag": {func(v string) bool { return v != "" && !strings.ContainsAny(v, "|\r\n") },
		"a tag", "Use a value such as env:prod, without a vertical bar or a line break."},
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

func isHostPort(address string) bool {
	host, port, err := net.SplitHostPort(address)
	n, perr := strconv.ParseUint(port, 10, 16)
	return err == nil && perr == nil && n > 0 && CheckHost(host) == nil
}

// isReceiver is isHostPort for any host that Go can dial, such as the name of a container, or none for this machine.
func isReceiver(address string) bool {
	host, port, err := net.SplitHostPort(address)
	return err == nil && isHostPort("localhost:"+port) && !strings.ContainsAny(host, " /@")
}

// Problems returns an error for each invalid option.
func (o Options) Problems() []*problem.Cause {
	var all []*problem.Cause
	eachOption("", reflect.ValueOf(o), func(at string, tag reflect.StructTag, v reflect.Value) {
		if o.LoadBalancer.Enabled() || !strings.HasPrefix(at, "load_balancer.") {
			all = append(all, checkOption(at, tag, v))
		}
	})
	for _, e := range o.datacenterProblems() {
		if !slices.ContainsFunc(all, func(known *problem.Cause) bool { return known != nil && known.Field == e.Field }) { // the tags overlap with these rules
			all = append(all, e)
		}
	}
	all = append(append(all, o.plaintextProblems()...), checkNodeMeta(o.NodeMeta), checkObserverKeys(o.ObserverKeys))
	all = append(all, checkResponseHeaders(o.HTTPConfig.ResponseHeaders))
	all = append(all, checkConsulAgent(o.ConsulAgent))
	var sinks []string
	for i, s := range o.LogSinks {
		all = append(all, s.check(fmt.Sprintf("log_sinks.%d.", i), sinks))
		sinks = append(sinks, s.Name)
	}
	return slices.DeleteFunc(all, func(e *problem.Cause) bool { return e == nil })
}

// checkOption checks one value against its tags.
func checkOption(at string, tag reflect.StructTag, v reflect.Value) *problem.Cause {
	if v.IsZero() || v.Kind() == reflect.Slice && v.Len() == 0 {
		if tag.Get("required") == "true" {
			return bad(at, "", "it is required", "Set it.")
		}
		return nil
	}
	switch v := v.Interface().(type) {
	case int:
		return checkRange(at, tag, strconv.Itoa(v), strconv.Atoi)
	case string:
		return checkString(at, tag, v)
	case []string:
		for _, s := range v {
			if e := checkString(at, tag, s); e != nil {
				return e
			}
		}
	case map[string]string:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			if e := checkString(at+"."+key, tag, v[key]); e != nil {
				return e
			}
		}
	}
	return nil
}

func checkString(at string, tag reflect.StructTag, v string) *problem.Cause {
	if choices := strings.Fields(tag.Get("oneof")); len(choices) > 0 && !slices.Contains(choices, v) {
		return bad(at, v, "unknown value", "Use one of "+strings.Join(choices, ", ")+".")
	}
	if f, ok := formats[tag.Get("is")]; ok && !f.valid(v) {
		return bad(at, v, "not "+f.what, f.next)
	}
	return checkRange(at, tag, v, time.ParseDuration)
}

func checkRange[T cmp.Ordered](at string, tag reflect.StructTag, v string, parse func(string) (T, error)) *problem.Cause {
	value, _ := parse(v) // only valid numbers and durations have a range
	if limit, err := parse(tag.Get("min")); err == nil && value < limit {
		return bad(at, v, "too small", "Use at least "+tag.Get("min")+", or omit it.")
	}
	if limit, err := parse(tag.Get("max")); err == nil && value > limit {
		return bad(at, v, "too large", "Use at most "+tag.Get("max")+", or omit it.")
	}
	return nil
}

func (o Options) datacenterProblems() (all []*problem.Cause) {
	at := func(i int, key string) string { return fmt.Sprintf("other_datacenters.%d.%s", i, key) }
	var others []remotedc.Datacenter
	for _, d := range o.OtherDatacenters {
		others = append(others, remotedc.Datacenter{Name: d.Name, Addresses: d.Addresses, TLS: d.CAFile+d.CertFile+d.KeyFile != ""})
	}
	for _, f := range remotedc.Check(cmp.Or(o.Datacenter, Default("datacenter")), others) {
		all = append(all, bad(at(f.Index, f.Key), f.Value, f.Why, f.Next))
	}
	for i, d := range o.OtherDatacenters {
		if others[i].TLS && slices.Contains([]string{d.CAFile, d.CertFile, d.KeyFile}, "") {
			all = append(all, bad(at(i, remotedc.Name), d.Name, "its certificate files are incomplete", remotedc.AddCertificates))
		}
	}
	return all
}

func (s LogSink) check(at string, taken []string) *problem.Cause {
	if slices.Contains(taken, s.Name) {
		return bad(at+"name", s.Name, "two sinks have this name", "Give each sink its own name.")
	}
	for _, a := range []struct {
		name, value string
		applies     bool
	}{
		{"format", s.Format, s.Type != FluentSink}, {"address", s.Address, s.Type != FileSink},
		{"net", s.Net, s.Type == SyslogSink}, {"facility", s.Facility, s.Type == SyslogSink}, {"timeout", s.Timeout, s.Type == HTTPSink},
		{"max_file_size", s.MaxFileSize, s.Type == FileSink}, {"max_group_size", s.MaxGroupSize, s.Type == FileSink},
	} {
		if a.value != "" && !a.applies {
			return &problem.Cause{What: RefusedSpec, Why: fmt.Sprintf("%s does not apply to a sink of type %q", at+a.name, s.Type), Next: "Omit it.", Field: at + a.name}
		}
	}
	switch {
	case s.Type == FileSink:
		file, _ := bytesize.Parse(cmp.Or(s.MaxFileSize, "10MiB")) // the tags report invalid sizes
		group, _ := bytesize.Parse(cmp.Or(s.MaxGroupSize, "100MiB"))
		if group > 0 && group < file {
			return bad(at+"max_file_size", s.MaxFileSize, "larger than max_group_size", "Make the group larger than one file.")
		}
	case s.Type == HTTPSink:
		u, err := url.Parse(s.Address)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Contains(s.Address, " ") {
			return &problem.Cause{What: RefusedSpec, Why: at + "address is not an HTTP URL without credentials", Field: at + "address",
				Next: "Use a URL such as https://logs.example.com/path. It appears in plans and states, so send authenticated logs through a local collector."}
		}
	case s.Net == "unix":
		if s.Address != "" {
			return s.checkAddress(at, formats["path"])
		}
	case s.Type == SyslogSink, s.Type == FluentSink:
		return s.checkAddress(at, formats["hostport"])
	}
	return nil
}

// checkAddress does not quote the address, which may be a URL with a token.
func (s LogSink) checkAddress(at string, f format) *problem.Cause {
	if f.valid(s.Address) {
		return nil
	}
	return bad(at+"address", "…", "not "+f.what, f.next)
}

// localityRE matches KEY=VALUE pairs that are separated by commas.
var localityRE = lazyregexp.New(`^[^,=\s]+=[^,\s]+(,[^,=\s]+=[^,\s]+)*$`)

func isLocality(v string) bool { return len(v) <= 256 && localityRE.MatchString(v) }

// CheckLocality returns an error for an invalid locality. The empty one is valid.
func CheckLocality(field, locality string) *problem.Cause {
	if locality == "" || isLocality(locality) {
		return nil
	}
	return bad(field, locality, "not a list of KEY=VALUE pairs", "Use a value such as region=us-east4,zone=us-east4-a, with the widest scope first.")
}

// plaintextProblems returns an error for each listener without TLS on an address other than loopback, unless
// allow_plaintext is set.
func (o Options) plaintextProblems() (all []*problem.Cause) {
	if o.AllowPlaintext != nil && *o.AllowPlaintext {
		return nil
	}
	for _, l := range [][2]string{{"addresses.dns", o.Addresses.DNS}, {"addresses.http", o.Addresses.HTTP}} {
		if net.ParseIP(l[1]) != nil && !isLoopback(l[1]) {
			all = append(all, bad(l[0], l[1], "not a loopback address, and the listener has no TLS", "Omit it, or set allow_plaintext = true."))
		}
	}
	return all
}

// Consul's limits on node metadata.
const maxMetaPairs, maxMetaValue = 64, 512

var metaKeyRE = lazyregexp.New(`^[a-zA-Z0-9_-]{1,128}$`)

func checkNodeMeta(meta map[string]string) *problem.Cause {
	if len(meta) > maxMetaPairs {
		return bad("node_meta", len(meta), "too many pairs", "Use 64 at most.")
	}
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		if !metaKeyRE.MatchString(key) || strings.HasPrefix(key, "consul-") || len(meta[key]) > maxMetaValue {
			return bad("node_meta", key, "not a valid pair",
				"Use a key of up to 128 letters, digits, dashes and underscores that does not start with consul-, and a value of up to 512 bytes.")
		}
	}
	return nil
}

var (
	headerNameRE = lazyregexp.New("^[a-zA-Z0-9!#$%&'*+.^_`|~-]+$")
	// framingHeaders delimit or encode a response, so a fixed value would corrupt it.
	framingHeaders = []string{"connection", "content-encoding", "content-length", "trailer", "transfer-encoding", "upgrade"}
)

func checkResponseHeaders(headers map[string]string) *problem.Cause {
	const at = "http_config.response_headers"
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		switch {
		case !headerNameRE.MatchString(name) || strings.ContainsFunc(headers[name], func(r rune) bool { return r != '\t' && unicode.IsControl(r) }):
			return bad(at, name, "not a valid header", "Use a name without spaces and colons, and a value without line breaks.")
		case slices.Contains(framingHeaders, strings.ToLower(name)):
			return bad(at, name, "the server must set this header for each response", "Remove it.")
		}
	}
	return nil
}

// IsCleanPath reports whether p is a clean absolute path other than the root.
func IsCleanPath(p string) bool {
	return filepath.IsAbs(p) && filepath.Clean(p) == p && p != "/" && !strings.ContainsRune(p, 0)
}

// RefusedSpec is the What of an error about an option, or about another field of a node spec.
const RefusedSpec = "the node spec is refused"

func bad(field string, value any, why, next string) *problem.Cause {
	return &problem.Cause{What: RefusedSpec, Why: fmt.Sprintf("%s = %q: %s", field, fmt.Sprint(value), why), Next: next, Field: field}
}
