// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package reference

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli"
)

var (
	// subcommandLine is a line of a help text that names a command.
	subcommandLine = regexp.MustCompile(`(?m)^ {4}([a-z][a-z-]*) {2,}\S`)
	// optionEntry is one flag in a help text, with its description.
	optionEntry = regexp.MustCompile(`(?m)^  (-\S+)(.*)\n((?:    \t.*\n)+)`)
	// sectionTitle starts the lists at the end of a help text.
	sectionTitle = regexp.MustCompile(`(?m)^(?:Options|Subcommands):$`)
)

// connectionFlags are shared by all commands that call a node.
var connectionFlags = []string{"-ca-file", "-client-cert", "-client-key", "-datacenter", "-http-addr", "-location", "-tls-server-name", "-token-file"}

// coveredElsewhere lists the commands whose description repeats another page. The text starting at from is replaced by
// link.
var coveredElsewhere = map[string]struct{ from, link string }{
	"holdfast cert":      {"Host agents keep certificates", "[TLS and certificates](../guides/tls.md)"},
	"holdfast engine":    {"Keys:", "[Engine configuration](configuration.md) for keys, signals and logging"},
	"holdfast provision": {"Example node.json", "[Node spec](node-spec.md)"},
	"holdfast start":     {"Logs go to standard error", "[Log sinks](configuration.md#log-sinks-logsyaml)"},
}

// An option is a flag and its line on the page.
type option struct{ flag, line string }

// A helpText is the help of one command.
type helpText struct {
	name        string // including "holdfast"
	description string // with the usage line and examples
	options     []option
}

// commands renders the help of every command. What several commands have in common is printed once.
func commands(t *testing.T) string {
	t.Helper()
	all := helpTexts(t, nil)[1:]
	shared := sharedOptions(all)
	var index []string
	for _, c := range all {
		if words := strings.Fields(c.name); len(words) == 2 {
			index = append(index, fmt.Sprintf("[%s](#holdfast-%s)", words[1], words[1]))
		}
	}
	var connection, others strings.Builder
	for _, name := range slices.Sorted(maps.Keys(shared)) {
		if slices.Contains(connectionFlags, name) {
			connection.WriteString(shared[name] + "\n")
		} else {
			others.WriteString(shared[name] + "\n")
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n## Connection options\n\n```text\n%s```\n\n## Shared options\n\n```text\n%s```\n\n", strings.Join(index, ", "), connection.String(), others.String())

	printed := map[string]string{}
	for _, c := range all {
		covered, elsewhere := coveredElsewhere[c.name]
		if elsewhere {
			var found bool
			if c.description, _, found = strings.Cut(c.description, covered.from); !found {
				t.Errorf("the help of %s lacks %q: update coveredElsewhere", c.name, covered.from)
			}
		}
		parts := slices.Concat(paragraphs(c, all, printed), optionLines(c, shared))
		fmt.Fprintf(&b, "## %s\n\n```text\n%s\n```\n\n", c.name, strings.Join(parts, "\n\n"))
		if elsewhere {
			fmt.Fprintf(&b, "See %s.\n\n", covered.link)
		}
	}
	return b.String()
}

// helpTexts returns the help of a command, followed by that of its subcommands.
func helpTexts(t *testing.T, name []string) []helpText {
	t.Helper()
	text := help(t, name)
	c := helpText{name: strings.TrimSpace("holdfast " + strings.Join(name, " ")), description: sectionTitle.Split(text, 2)[0]}
	for _, m := range optionEntry.FindAllStringSubmatch(text, -1) {
		c.options = append(c.options, option{m[1], fmt.Sprintf("%-26s  %s", m[1]+m[2], strings.Join(strings.Fields(m[3]), " "))})
	}
	all := []helpText{c}
	_, list, _ := strings.Cut(text, "ommands") // "Available commands are:" or "Subcommands:"
	for _, m := range subcommandLine.FindAllStringSubmatch(list, -1) {
		all = append(all, helpTexts(t, append(slices.Clone(name), m[1]))...)
	}
	return all
}

// sharedOptions returns the shared option lines, by flag. A line is shared if at least three commands have it, and they
// are the majority of the commands with that flag.
func sharedOptions(all []helpText) map[string]string {
	uses, same := map[string]int{}, map[option]int{}
	for _, c := range all {
		for _, o := range c.options {
			uses[o.flag]++
			same[o]++
		}
	}
	shared := map[string]string{}
	for o, n := range same {
		if n >= 3 && 2*n > uses[o.flag] {
			shared[o.flag] = o.line
		}
	}
	return shared
}

// paragraphs returns a command's description, omitting what its heading or a subcommand already shows. A long paragraph
// that is already in printed is replaced by a reference to the first command that has it. Other paragraphs are added to
// printed.
func paragraphs(c helpText, all []helpText, printed map[string]string) []string {
	var kept []string
	for p := range strings.SplitSeq(strings.TrimSpace(c.description), "\n\n") {
		p = strings.Join(slices.DeleteFunc(strings.Split(p, "\n"), func(line string) bool {
			return line == "  $ "+c.name || line == "  $ "+c.name+" -json"
		}), "\n")
		if strings.HasPrefix(p, "Usage: ") {
			p = strings.Replace(p, " [options]", "", 1)
		}
		words := strings.Fields(p)
		switch {
		case p == "", p == "Usage: "+c.name, p == "Usage: "+c.name+" <subcommand>":
		case strings.HasPrefix(p, "  $ ") && inSubcommands(p, c.name, all):
		case len(words) >= 15 && printed[p] != "":
			kept = append(kept, fmt.Sprintf("%s … (see %s)", strings.Join(words[:6], " "), printed[p]))
		default:
			printed[p] = c.name
			kept = append(kept, p)
		}
	}
	return kept
}

// inSubcommands reports whether the subcommands of a command have all of these examples.
func inSubcommands(examples, name string, all []helpText) bool {
	for line := range strings.SplitSeq(examples, "\n") {
		if !slices.ContainsFunc(all, func(c helpText) bool {
			return strings.HasPrefix(c.name, name+" ") && strings.Contains(c.description, line)
		}) {
			return false
		}
	}
	return true
}

// optionLines returns a paragraph with a command's own options and the names of its shared ones, or none.
func optionLines(c helpText, shared map[string]string) []string {
	var lines, connection, names []string
	for _, o := range c.options {
		switch {
		case shared[o.flag] != o.line:
			lines = append(lines, o.line)
		case slices.Contains(connectionFlags, o.flag):
			connection = append(connection, o.flag)
		default:
			names = append(names, o.flag)
		}
	}
	if len(connection) == len(connectionFlags) {
		connection = []string{"connection"}
	}
	if names = slices.Concat(connection, names); len(names) > 0 {
		lines = append(lines, "Shared: "+strings.Join(names, ", "))
	}
	if len(lines) == 0 {
		return nil
	}
	return []string{strings.Join(lines, "\n")}
}

func help(t *testing.T, name []string) string {
	t.Helper()
	var out, messages bytes.Buffer
	cli.Run(t.Context(), append(slices.Clone(name), "-help"), cli.Env{
		Stdin: strings.NewReader(""), Stdout: &out, Stderr: &messages, Getenv: func(string) string { return "" },
	})
	if out.Len() == 0 {
		t.Fatalf("holdfast %s -help printed nothing; stderr: %s", strings.Join(name, " "), messages.String())
	}
	return out.String()
}
