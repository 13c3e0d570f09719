// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command mutations shows that the tests find faults. It removes one safety mechanism at a time, and prints the tier
// and the test that fail. It exits with 1 unless every mutation is caught.
//
// It runs only the tests of packages, and none of the suites that need Terraform, machines or other programs. Run it
// with make mutations, which passes the packages of each tier. Arguments select mutations by name.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "mutations:", err)
		os.Exit(1)
	}
}

func run() error {
	goCommand := flag.String("go", "go", "the go `command`")
	logs := flag.String("logs", "bin/mutations", "the `directory` for the output of the tests")
	reach := flag.Int("reach", 0, "try only this `number` of the nearest packages in each tier; 0 tries all")
	short := flag.String("short", "", "the `packages` of the short tier")
	full := flag.String("full", "", "the `packages` of the full tier")
	nightly := flag.String("nightly", "", "the `packages` whose long form runs in the nightly tier")
	processes := flag.String("processes", "", "the `packages` whose long form starts real processes")
	flag.Parse()

	selected, err := named(flag.Args())
	if err != nil {
		return err
	}
	packages, err := loadGraph(*goCommand)
	if err != nil {
		return err
	}
	tiers := []tier{
		{name: "short", packages: strings.Fields(*short), short: true, timeout: 10 * time.Minute},
		{name: "full", packages: strings.Fields(*full), tags: "root,programs", needsBinary: true, timeout: 25 * time.Minute},
		{name: "nightly", packages: strings.Fields(*nightly), tags: "long", sweep: sample.Sample, needsBinary: true, timeout: time.Hour},
		{name: "processes", packages: strings.Fields(*processes), tags: allTags, sweep: sample.All, needsBinary: true, timeout: time.Hour},
	}
	return report(search{goCommand: *goCommand, graph: packages, tiers: tiers, reach: *reach}, selected, *logs)
}

// report prints a line for each mutation as soon as its result is known, and then the totals.
func report(s search, selected []mutation, logs string) error {
	if err := os.MkdirAll(logs, 0o755); err != nil {
		return err
	}
	byTier := map[string]int{}
	var missed []string
	for _, m := range selected {
		log, err := os.Create(filepath.Join(logs, m.name+".log"))
		if err != nil {
			return err
		}
		found, err := s.run(m, log)
		if err != nil {
			missed = append(missed, m.name)
			fmt.Printf("%-17s NOT CAUGHT: %v\n", m.name, err)
		} else {
			byTier[found.tier]++
			fmt.Printf("%-17s %-9s %s\n", m.name, found.tier, found.test)
		}
		if err := log.Close(); err != nil {
			return err
		}
	}
	caught := 0
	for _, t := range s.tiers {
		caught += byTier[t.name]
		fmt.Printf("The %s tier catches %d of %d.\n", t.name, caught, len(selected))
	}
	if len(missed) > 0 {
		return fmt.Errorf("no test caught %s; the output is in %s", strings.Join(missed, ", "), logs)
	}
	return nil
}
