// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package prepared

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/pattern"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

const (
	// MaxDefinition limits the size of a definition's JSON. Together with MaxName, it also bounds a rendered template.
	MaxDefinition = 64 << 10
	// MaxName is the maximum length of a query name in bytes. DNS allows less.
	MaxName = 512

	prefixMatch = "name_prefix_match"
)

// ErrUnsupported means that a definition uses a Consul feature that Holdfast does not support.
var ErrUnsupported = errors.New("not supported by Holdfast")

// Check validates a definition, using Consul's error texts where they exist. It does not check that the service, the
// session or the datacenters exist.
func Check(q *api.PreparedQuery) error {
	invalid := func(format string, args ...any) error {
		return fmt.Errorf("Invalid prepared query: "+format, args...) //nolint:staticcheck // Consul's text, capital and all
	}
	s, f := &q.Service, &q.Service.Failover
	switch {
	case q.Name == "" && q.Template.Type == "" && q.Session == "":
		return invalid("Must be bound to a session")
	case len(q.Name) > MaxName:
		return invalid("the name has %d bytes, the limit is %d", len(q.Name), MaxName)
	case strings.ContainsFunc(q.Name, func(c rune) bool { return c < ' ' || c == 0x7f }):
		return invalid("the name %q has a control character", q.Name)
	case q.Token == "<hidden>":
		return invalid("Bad Token '%s', it looks like a query definition with a redacted token was submitted", q.Token)
	case s.Service == "":
		return invalid("Must provide a Service name to query")
	case s.Connect:
		return fmt.Errorf("Service.Connect: a service mesh is %w", ErrUnsupported)
	case f.NearestN < 0:
		return invalid("Bad NearestN '%d', must be >= 0", f.NearestN)
	case len(f.Targets) > 0 && (f.NearestN > 0 || len(f.Datacenters) > 0):
		return invalid("Targets cannot be combined with NearestN or Datacenters")
	}
	for _, t := range f.Targets {
		if t.Peer != "" {
			return fmt.Errorf("the target %q: peers are %w: set its Datacenter", t.Peer, ErrUnsupported)
		}
		if t.Datacenter == "" {
			return invalid("a target has no Datacenter")
		}
	}
	if q.DNS.TTL != "" {
		ttl, err := time.ParseDuration(q.DNS.TTL)
		if err != nil {
			return invalid("Bad DNS TTL '%s': %w", q.DNS.TTL, err)
		}
		if ttl < 0 {
			return invalid("DNS TTL '%d', must be >=0", ttl)
		}
	}
	return checkTemplate(q)
}

func checkTemplate(q *api.PreparedQuery) error {
	t := &q.Template
	var err error
	switch {
	case t.Type == "" && t.Regexp != "":
		err = errors.New("it has no Template.Type")
	case t.Type == "":
		return nil
	case t.Type != prefixMatch:
		err = fmt.Errorf("Bad Template.Type '%s'", t.Type) //nolint:staticcheck // Consul's text
	default:
		if err = checkRegexp(t.Regexp); err == nil {
			_, err = render(q, q.Name)
		}
	}
	if err != nil {
		return fmt.Errorf("failed compiling template: %w", err)
	}
	return nil
}

// checkRegexp applies to new definitions only: stored ones keep working.
func checkRegexp(text string) error {
	if _, err := new(pattern.Budget).Add(text); err != nil {
		return fmt.Errorf("Bad Regexp: %w", err) //nolint:staticcheck // Consul's text
	}
	return nil
}

// catchAllAlias is the alias of the catch-all template, whose name is empty. No valid name equals it.
const catchAllAlias = "\x00"

// Alias returns the unique key under which a query is found by name. It is empty if the query can be found only by ID.
func Alias(q *api.PreparedQuery) string {
	if q.Name == "" && q.Template.Type != "" {
		return catchAllAlias
	}
	return lower(q.Name)
}

// lower converts only ASCII letters to lower case, so that the length in bytes is unchanged.
func lower(s string) string {
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return string(b)
}

// render expands template t for a name that starts with t.Name.
func render(t *api.PreparedQuery, name string) (*api.PreparedQuery, error) {
	var groups []string
	if t.Template.Regexp != "" {
		re, err := regexp.Compile(t.Template.Regexp)
		if err != nil {
			return nil, fmt.Errorf("Bad Regexp: %w", err) //nolint:staticcheck // Consul's text
		}
		groups = re.FindStringSubmatch(name)
	}
	q := *t
	prefix := min(len(q.Name), len(name))
	value := func(word string) (string, bool) {
		switch word {
		case "name.full":
			return name, true
		case "name.prefix":
			return q.Name, true
		case "name.suffix":
			return name[prefix:], true
		case "agent.segment": // network segments are not supported
			return "", true
		}
		n, ok := group(word)
		if n < len(groups) {
			return groups[n], ok
		}
		return "", ok
	}
	err := replace(&q.Service, func(text string) (string, error) { return fill(text, value) })
	if err != nil {
		return nil, err
	}
	if q.Template.RemoveEmptyTags {
		tags := []string{}
		for _, tag := range q.Service.Tags {
			if tag != "" {
				tags = append(tags, tag)
			}
		}
		q.Service.Tags = tags
	}
	return &q, nil
}

// replace rewrites every string of a service query. It allocates new slices and maps, so the original definition is not
// modified.
func replace(s *api.ServiceQuery, with func(string) (string, error)) error {
	var failed error
	one := func(text string) string {
		next, err := with(text)
		if err != nil && failed == nil {
			failed = fmt.Errorf("Bad format '%s' in Service: %w", text, err) //nolint:staticcheck // Consul's text
		}
		return next
	}
	list := func(all []string) []string {
		var next []string
		for _, text := range all {
			next = append(next, one(text))
		}
		return next
	}
	values := func(all map[string]string) map[string]string {
		if all == nil {
			return nil
		}
		next := make(map[string]string, len(all))
		for name, text := range all {
			next[name] = one(text)
		}
		return next
	}
	s.Service, s.Near = one(s.Service), one(s.Near)
	s.Tags, s.IgnoreCheckIDs, s.Failover.Datacenters = list(s.Tags), list(s.IgnoreCheckIDs), list(s.Failover.Datacenters)
	s.NodeMeta, s.ServiceMeta = values(s.NodeMeta), values(s.ServiceMeta)
	var targets []api.QueryTarget
	for _, t := range s.Failover.Targets {
		targets = append(targets, api.QueryTarget{Datacenter: one(t.Datacenter)})
	}
	s.Failover.Targets = targets
	return failed
}

// fill replaces each ${word} in text with its value. $${ is the escape for ${.
func fill(text string, value func(word string) (string, bool)) (string, error) {
	var b strings.Builder
	for {
		before, rest, more := strings.Cut(text, "${")
		if !more {
			b.WriteString(before)
			return b.String(), nil
		}
		if plain, escaped := strings.CutSuffix(before, "$"); escaped {
			b.WriteString(plain + "${")
			text = rest
			continue
		}
		word, after, closed := strings.Cut(rest, "}")
		if !closed {
			return "", errors.New("${ has no closing }")
		}
		v, ok := value(strings.TrimSpace(word))
		if !ok {
			return "", fmt.Errorf("${%s}: use name.full, name.prefix, name.suffix or match(N)", word)
		}
		b.WriteString(before + v)
		text = after
	}
}

var groupWord = lazyregexp.New(`^match\(\s*(\d{1,4})\s*\)$`)

// group parses match(N) and returns N.
func group(word string) (n int, ok bool) {
	m := groupWord.FindStringSubmatch(word)
	if m == nil {
		return 0, false
	}
	for _, digit := range m[1] {
		n = 10*n + int(digit-'0')
	}
	return n, true
}
