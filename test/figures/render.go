// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// The generated files, relative to the root of the repository.
const (
	performancePage = "docs/reference/performance.md"
	benchmarksPage  = "contributing/benchmarks.md"
	readmePage      = "README.md"
	chartFile       = "docs/reference/stall.svg"
)

// renderPages returns the content of the generated files. The handwritten text comes from the repository at root, and the
// records from the same paths below data. The content is "" for a file that must not exist.
func renderPages(root, data string) (files map[string]string, err error) {
	records := map[string]record{}
	pages := map[string]map[string]string{performancePage: {}, benchmarksPage: {}} // the text of each section
	for _, p := range parts() {
		if records[p.name], err = loadRecord(data, p.name); err != nil {
			return nil, err
		}
		pages[p.page][p.name] = renderPart(p, records[p.name])
	}
	for page, sections := range pages {
		sections["machine"] = renderOrigins(page, records)
	}
	pages[readmePage] = map[string]string{"figures": renderHeadlines(records)}
	files = map[string]string{}
	for name, sections := range pages {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return nil, err
		}
		if files[name], err = splice(string(text), sections); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	files[chartFile] = stallChart(records["stall"])
	return files, nil
}

// writePages renders the records below out into the files below out.
func writePages(root, out string) error {
	files, err := renderPages(root, out)
	if err != nil {
		return err
	}
	for name, text := range files {
		if name = filepath.Join(out, name); text != "" {
			err = replaceFile(name, []byte(text))
		} else if err = os.Remove(name); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// splice replaces the text between the markers of each section.
func splice(page string, sections map[string]string) (string, error) {
	for name, text := range sections {
		start, end := "<!-- generated: "+name+" -->\n", "<!-- end: "+name+" -->"
		before, rest, started := strings.Cut(page, start)
		_, after, ended := strings.Cut(rest, end)
		if !started || !ended {
			return "", fmt.Errorf("the markers of the section %s are missing", name)
		}
		page = before + start + "\n" + strings.TrimSpace(text) + "\n\n" + end + after
	}
	return page, nil
}

// renderPart calls the part's own function only if a step has accepted runs, and accounts for all other steps.
func renderPart(p part, rec record) string {
	var paragraphs []string
	if len(rec.Steps) > 0 {
		paragraphs = append(paragraphs, strings.TrimSpace(p.render(rec)))
	}
	missing, repeated := 0, 0
	for _, st := range p.steps {
		switch rejected := rec.Rejected[st.name]; {
		case !rec.has(st.name):
			missing++
		case len(rec.Steps[st.name]) == 0:
			paragraphs = append(paragraphs, fmt.Sprintf("The measurement `%s` is left out, because %d of its runs were [rejected](%s#updating-the-figures). In the first of them, %s.",
				st.name, len(rejected), linkFrom(p.page, benchmarksPage), rejected[0]))
		default:
			repeated += len(rejected)
		}
	}
	if repeated > 0 {
		paragraphs = append(paragraphs, fmt.Sprintf("Runs that were rejected and repeated: %d.", repeated))
	}
	switch command := "`make figures PARTS=" + p.name + "`"; {
	case missing == len(p.steps):
		return "These figures have not been measured. " + command + " measures them."
	case missing > 0:
		paragraphs = append(paragraphs, "Some rows have not been measured. "+command+" adds them.")
	}
	return strings.Join(paragraphs, "\n\n")
}

// linkFrom returns the relative link from one page to another.
func linkFrom(page, target string) string {
	return strings.Repeat("../", strings.Count(page, "/")) + target
}

// renderOrigins lists the commits and machines of a page, with the parts that were measured on each.
func renderOrigins(page string, records map[string]record) string {
	var origins []string
	names := map[string][]string{}
	for _, p := range parts() {
		rec := records[p.name]
		if p.page != page || len(rec.Steps)+len(rec.Rejected) == 0 {
			continue
		}
		o := fmt.Sprintf("Commit `%s` was measured on %s, on a machine with %v", rec.Commit, rec.Date, rec.Machine)
		if names[o] == nil {
			origins = append(origins, o)
		}
		names[o] = append(names[o], "`"+p.name+"`")
	}
	switch len(origins) {
	case 0:
		return "Nothing has been measured. `make figures` records the commit and the machine here."
	case 1:
		return origins[0] + "."
	}
	var b strings.Builder
	for _, o := range origins {
		fmt.Fprintf(&b, "- %s: %s.\n", o, strings.Join(names[o], ", "))
	}
	return b.String()
}
