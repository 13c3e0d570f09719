// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command compat compares the exported API of a module with that of a release:
//
//	compat -write -dir CHECKOUT > api.txt   records the API of the release
//	compat -dir . api.txt                   lists the incompatible changes since then
//	compat -dir . -public FILE api.txt      lists the new names that FILE does not declare as public
//
// Packages under an internal directory or the top-level test directory are excluded.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	dir := flag.String("dir", ".", "the module's `folder`")
	write := flag.Bool("write", false, "write what the packages export to standard output")
	public := flag.String("public", "", "the `file` with the names that may be new")
	flag.Parse()
	if err := run(*dir, *write, *public, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
}

func run(dir string, write bool, public string, args []string) error {
	if write {
		return declare(os.Stdout, dir)
	}
	if len(args) != 1 {
		return fmt.Errorf("want the one file that compat -write wrote, got %d arguments", len(args))
	}
	text, err := os.ReadFile(args[0])
	if err != nil {
		return err
	}
	if public != "" {
		return checkAdded(dir, string(text), public)
	}
	gone, packages, err := compare(dir, string(text))
	if err != nil {
		return err
	}
	for _, line := range gone {
		fmt.Fprintln(os.Stderr, line)
	}
	if len(gone) > 0 {
		return fmt.Errorf("%d exported names or JSON keys of %s are gone or changed: keep them, as aliases or deprecated", len(gone), args[0])
	}
	fmt.Printf("ok  \t%d packages export what %s has\n", packages, args[0])
	return nil
}

func checkAdded(dir, release, publicFile string) error {
	public, err := os.ReadFile(publicFile)
	if err != nil {
		return err
	}
	added, err := unlisted(dir, release, string(public))
	if err != nil {
		return err
	}
	for _, line := range added {
		fmt.Fprintln(os.Stderr, line)
	}
	if len(added) > 0 {
		return fmt.Errorf("the next release would freeze these %d names: move them below internal/, or add them to %s if other programs need them", len(added), publicFile)
	}
	fmt.Printf("ok  \t%s has every new exported name\n", publicFile)
	return nil
}
