// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package strict makes Terraform refuse misspelled keys of nested objects.
//
// Terraform converts a nested attribute to its declared type, which discards unknown keys before the provider sees them.
// This package wraps a protocol server, and declares each attribute that has an optional key as dynamic, so that it
// receives all keys. It refuses the unknown ones, converts the rest as Terraform would, and passes typed values on. The
// typed schemas therefore remain the only description, for the resources and for the manual.
//
// An attribute whose keys are all required stays typed, because Terraform reports the missing key. That holds for all
// attributes of data sources, ephemeral resources and actions, whose calls pass unchanged.
//
// # Plans
//
// Terraform expects the plan of a dynamic attribute to equal its configuration, which leaves no place for nested defaults.
// Without them, a reference such as ports.https would fail, and every existing state would differ from its plan. The
// server therefore sets the protocol's flag for the legacy type system in such plans, as every provider of the older SDK
// does, and applies Terraform's rule itself, key by key (see departure). Terraform still checks an apply against its plan.
//
// With that flag, Terraform also applies ignore_changes to the finished plan, so that "all" would hide drift. But "all"
// makes the state the configuration, and a plan that equals its configuration does not get the flag.
//
// # Ignored changes
//
// Terraform silently skips an entry of ignore_changes that does not match the form of a dynamic value, such as
// nodes["a"].image for braces, or that names a key that is not written. The protocol does not carry the entries, so the
// server reads them from the configuration's files, and applies those that Terraform has skipped. It refuses a plan that
// changes such a value if the key is not written, because the prior value would lose its sensitive mark, or if the
// possible blocks disagree, because it does not learn which block a request is for.
//
// # Sensitive values
//
// Terraform copies the mark of a sensitive value from the configuration to the same path in the plan. The path of a
// map's element differs from that of an object's attribute, and braces in a configuration are an object. A plan therefore
// has each map, and each set of objects, in the form in which it was written (see expose). If nothing else changes, it
// keeps the form in the state, and is empty, unless a mark may have to move (see movesMarks). A read-only plan stores no
// marks, so it always does.
package strict
